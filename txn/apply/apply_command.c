// SPDX-License-Identifier: Apache-2.0
// One commit, evaluated: dedupe, locks, cutoff, reads, conditions, assumptions, then mutations.
//
// Order matters. The repeat of a commit must get its first outcome even though the state has moved
// on, so the id is looked up before any condition. A blind put reads nothing but the outcome
// record of its own id.
//
// Nothing goes into the batch before the whole commit is decided, because it may yet be deferred.
#include "dataplane/base/assert.h"
#include "dataplane/base/cluster_version.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "dataplane/shard/shard_range.h"
#include "storage/mvcc/mvcc_gc.h"
#include "txn/apply/apply_backup.h"
#include "txn/apply/apply_cutoff.h"
#include "txn/apply/apply_home.h"
#include "txn/apply/apply_internal.h"
#include "txn/apply/apply_range.h"
#include "txn/command/command_act.h"
#include "txn/command/command_collection.h"
#include "txn/command/command_completion.h"
#include "txn/command/command_context.h"
#include "txn/command/command_id.h"
#include "txn/command/command_spans.h"

enum { DELETE_COST = 64 };  // of a key that a range delete finds, in bytes of the turn's budget

static void note_written(struct apply *self, struct slice key, struct hlc_ts ts,
                         struct hlc_ts expires) {
    self->merged.size += self->writer.size;  // the entry has only one copy of it
    struct apply_shard *shard = apply__shard(self, self->applying);
    shard->expiry_bound = hlc_larger(shard->expiry_bound, expires);
    apply__recent_note(self, shard, key, ts);
    apply__index_add(self, shard, (struct command_place){ts, key}, expires);
    if (self->observer.written != NULL) {
        self->observer.written(self->observer.ctx, self->applying, key, ts);
    }
}

// The keys of one range delete. No version of them lies above the timestamp, and what has expired
// by then needs no delete.
static const struct apply_walk *keys_of(struct apply *self, const struct command_mutation *range,
                                        struct hlc_ts ts) {
    ASSERT(range->kind == COMMAND_DELETE_RANGE);
    return apply__walk(self,
                       (struct apply_query){APPLY_WALK_KEYS, range->key, range->value, .ts = ts});
}

static void delete_keys(struct apply *self, const struct apply_walk *keys, struct hlc_ts ts,
                        struct hlc_ts prepared) {
    ASSERT(apply_delete_fits(keys->count, keys->rows.size, true));
    self->merged.size += keys->rows.size + (size_t)keys->count * DELETE_COST;
    struct mvcc_version version = {
        .ts = ts, .prepared = prepared, .kind = MVCC_DELETE, .writers = self->writer};
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&keys->rows));
    for (uint32_t i = 0; i < keys->count; i++) {
        const struct slice key = codec_get_slice(&r, SHARD_KEY_SIZE_MAX);
        mvcc_put_version(self->batch, key, &version);
        note_written(self, key, ts, HLC_ZERO);
    }
}

// One commit, or one part of a transaction, that is being judged at the timestamp of its entry.
struct evaluation {
    struct apply *apply;
    const struct apply_shard *shard;
    struct hlc_ts now;
    struct apply__verdict *verdict;
    bool merges_in_home;
};

// Returns the key's newest version as it is now, a delete for none. The verdict holds only until
// that expires. The value is only good for a comparison with the expected one.
static struct mvcc_version rely_on(struct evaluation *self, struct slice key,
                                   struct slice expected) {
    struct mvcc_version newest = apply__peek(self->apply, key, (uint32_t)expected.size + 1);
    mvcc_expire(&newest, self->now);
    self->verdict->until = mvcc_sooner(self->verdict->until, newest.expires);
    return newest;
}

static bool condition_holds(struct evaluation *self, const struct command_condition *condition) {
    const struct hlc_ts gc = self->shard->held.gc;
    struct mvcc_version newest = rely_on(self, condition->key, condition->value);
    const bool found = newest.kind != MVCC_DELETE;
    if (!MUTANT(RAW_APPLY)) { mvcc_forget_delete(&newest, gc); }
    switch (condition->kind) {
    case COMMAND_EXISTS:
        return found;
    case COMMAND_ABSENT:
        return !found;
    case COMMAND_VALUE_EQUALS:
        return found && slice_equal(newest.value, condition->value);
    case COMMAND_VERSION_EQUALS:
        return hlc_equal(newest.ts, condition->ts);
    case COMMAND_TIMESTAMP_AT_MOST:
        // A key without versions may have been written and deleted up to gc.
        if (newest.ts.v == 0 && condition->ts.v != 0 && !MUTANT(AT_MOST_ZERO)) { newest.ts = gc; }
        return !hlc_before(condition->ts, newest.ts);
    case COMMAND_COMMIT_BEFORE:
        if (!hlc_before(self->now, condition->ts)) { return false; }
        if (!MUTANT(DEADLINE_ONLY_AT_PREPARE)) {
            self->verdict->until = mvcc_sooner(self->verdict->until, condition->ts);
        }
        return true;
    case COMMAND_CONDITION_KIND_COUNT:
        break;
    }
    ASSERT(false);  // the decoder lets no other kind pass
    return false;
}

// Whether a span has a version above the snapshot, and the newest of the first such key. An expiry
// between the snapshot and now is such a version.
static bool has_newer(struct evaluation *self, const struct command_span *read,
                      struct hlc_ts snapshot, struct hlc_ts *out) {
    uint8_t first[SHARD_KEYSPACE_PREFIX_SIZE + 1] = {0};
    struct slice start = read->start;
    if (shard_key_is_progress(start)) {  // every join changes it, and no scan shows it
        shard_keyspace_prefix(shard_keyspace_of(start), first);
        start = slice_make(first, sizeof(first));
    }
    const struct apply_walk *walk = apply__walk(
        self->apply, (struct apply_query){APPLY_WALK_CHANGE, start, read->end, .ts = snapshot});
    self->verdict->until = mvcc_sooner(self->verdict->until, walk->soonest);
    *out = walk->ts.v == 0 && !hlc_before(self->now, walk->soonest) ? walk->soonest : walk->ts;
    return out->v != 0;
}

// The same of one key: its newest version, a delete as well, is a search of its own.
static bool key_has_newer(struct evaluation *self, struct slice key, struct hlc_ts snapshot,
                          struct hlc_ts *out) {
    if (apply__recent_is_unchanged(self->apply, key, snapshot)) { return false; }
    *out = rely_on(self, key, SLICE_EMPTY).ts;
    return hlc_before(snapshot, *out);
}

// Returns the reads without their overlap, or NULL if there can be none.
static struct command_piece *trim_reads(struct command_commit_reader reader) {
    if (reader.read_count < 2) { return NULL; }
    struct command_piece *pieces = mem_alloc_array(reader.read_count, sizeof(*pieces));
    for (uint32_t i = 0; i < reader.read_count; i++) {
        const enum status st = command_commit_next_read(&reader, &pieces[i].span);
        ASSERT(st == STATUS_OK);
    }
    command_spans_trim(pieces, reader.read_count);
    return pieces;
}

// Below the frontier, the delete that stands against a read may be gone.
static void check_reads(struct evaluation *self, struct command_commit_reader *reader) {
    struct apply__verdict *verdict = self->verdict;
    const struct hlc_ts gc = self->shard->held.gc;
    struct command_piece *pieces = trim_reads(*reader);
    for (uint32_t i = 0; i < reader->read_count; i++) {
        struct command_span read;
        const enum status st = command_commit_next_read(reader, &read);
        ASSERT(st == STATUS_OK);  // the payload was verified
        if (verdict->status != STATUS_OK || MUTANT(READ_NOT_VALIDATED)) { continue; }
        if (pieces != NULL && pieces[i].is_redundant) { continue; }
        const struct command_span *rest = pieces != NULL ? &pieces[i].span : &read;
        struct hlc_ts newer = gc;
        const bool too_old = hlc_before(reader->snapshot, gc) && !MUTANT(VALIDATED_BELOW);
        if (too_old) { MARK("apply.read_too_old"); }
        const bool stale =
            too_old ||
            (read.end.size > 0 ? has_newer(self, rest, reader->snapshot, &newer)
                               : key_has_newer(self, read.start, reader->snapshot, &newer));
        if (!stale) { continue; }
        verdict->status = STATUS_ABORTED_RETRY;
        verdict->key = read.start;
        verdict->newer = newer;
    }
    mem_free(pieces);
}

static void check_conditions(struct evaluation *self, struct command_commit_reader *reader,
                             uint32_t assumption_count) {
    struct apply__verdict *verdict = self->verdict;
    for (uint32_t i = 0; i < reader->condition_count; i++) {
        struct command_condition condition;
        const enum status st = command_commit_next_condition(reader, &condition);
        ASSERT(st == STATUS_OK);
        // A placeholder must not keep the later keys from being requested.
        if (verdict->status == STATUS_OK && !condition_holds(self, &condition) &&
            !apply_lookups_missed(self->apply)) {
            verdict->status = STATUS_CONDITION_FAILED;
            verdict->failed_condition = i;
            if (i + assumption_count < reader->condition_count) { continue; }
            verdict->status = STATUS_ABORTED_RETRY;
            verdict->conflict = COMMAND_REASON_ASSUMPTION;
            verdict->key = condition.key;
        }
    }
}

// Returns false if the cutoff refuses the commit, which ends the entry's reads.
static bool check_cutoff(struct evaluation *self, struct slice commit, struct hlc_ts schema_at) {
    const struct command_fence *fence = &self->shard->held.fence;
    const struct hlc_ts cutoff =
        apply_cutoff_refusal(fence, commit, schema_at, self->now, self->apply->entry_version);
    if (cutoff.v == 0) { return true; }
    if (!apply__reads_end(self->apply)) {
        self->verdict->status = STATUS_NOT_CACHED;
        return false;
    }
    *self->verdict = (struct apply__verdict){
        .status = STATUS_ABORTED_RETRY, .conflict = COMMAND_REASON_CUTOFF, .newer = cutoff};
    if (fence->cutoff.v == 0) {
        struct apply_shard *shard = apply__shard(self->apply, self->shard->id);
        shard->held.fence.cutoff = self->now;
        apply__held_put(self->apply, shard);
    }
    return false;
}

// Counts what the range deletes would delete. The reader's copy is walked: the mutations are taken
// again afterwards.
static void check_ranges(struct evaluation *self, struct command_commit_reader reader) {
    const bool has_large = self->apply->entry_version >= CLUSTER_VERSION_LARGE_DELETES;
    uint32_t count = 0;
    size_t size = 0;
    for (uint32_t i = 0; i < reader.mutation_count; i++) {
        struct command_mutation mutation;
        const enum status st = command_commit_next_mutation(&reader, &mutation);
        ASSERT(st == STATUS_OK);
        if (mutation.kind != COMMAND_DELETE_RANGE) { continue; }
        const struct apply_walk *keys = keys_of(self->apply, &mutation, self->now);
        count += keys->count;
        size += keys->rows.size;
        if (!apply_delete_fits(count, size, has_large && shard_key_has_record(mutation.key))) {
            self->verdict->status = STATUS_RESOURCE_EXHAUSTED;
            return;
        }
    }
}

static bool puts_record(const struct command_mutation *mutation) {
    return shard_key_has_record(mutation->key) && mutation->kind == COMMAND_PUT;
}

// Returns zeros for an absent key. The store reads the whole value, which the size of the put does
// not bound, so this counts against the turn's budget.
static struct command_meta meta_before(struct apply *self, struct slice key, struct hlc_ts ts) {
    const struct apply_walk *walk =
        apply__walk(self, (struct apply_query){APPLY_WALK_META, key, .ts = ts});
    const struct command_meta meta = command_meta_of(buf_slice(&walk->rows));
    if (walk->count > 0 && meta.version == 0) { FATAL("cannot decode the metadata of a record"); }
    return meta;
}

static bool reads_its_key(const struct command_mutation *mutation) {
    return mutation->kind == COMMAND_MERGE || apply__is_home_write(mutation) ||
           puts_record(mutation);
}

static enum status check_write(struct evaluation *self, const struct command_mutation *mutation) {
    if (puts_record(mutation)) {
        // Reads it now, while the entry can still be deferred.
        (void)meta_before(self->apply, mutation->key, self->now);
        return STATUS_OK;
    }
    if (apply__is_home_write(mutation)) {
        return apply__home_check(self->apply, self->shard, mutation, self->verdict);
    }
    const enum apply__merge_verdict merge =
        apply__merge_check(self->apply, self->shard, mutation, self->now, self->verdict);
    if (merge == APPLY_MERGE_STANDS) { return STATUS_OK; }
    return merge == APPLY_MERGE_OUT_OF_BOUNDS ? STATUS_CONDITION_FAILED
                                              : STATUS_FAILED_PRECONDITION;
}

// Merges look at the value that they change, consumes at their effect. The reader's copy is walked.
static void check_mutations(struct evaluation *self, struct command_commit_reader reader) {
    struct apply__verdict *verdict = self->verdict;
    for (uint32_t i = 0; i < reader.mutation_count; i++) {
        struct command_mutation mutation;
        const enum status st = command_commit_next_mutation(&reader, &mutation);
        ASSERT(st == STATUS_OK);
        if (mutation.kind == COMMAND_CONSUME &&
            !apply__has_effect(self->apply, self->shard, &mutation) &&
            !apply_lookups_missed(self->apply)) {
            *verdict = (struct apply__verdict){.status = STATUS_CONDITION_FAILED,
                                               .failed_condition = reader.condition_count + i,
                                               .key = mutation.key};
            return;
        }
        if (!reads_its_key(&mutation)) { continue; }
        self->merges_in_home |= mutation.kind == COMMAND_MERGE && apply__is_home_write(&mutation);
        verdict->status = check_write(self, &mutation);
        if (verdict->status == STATUS_OK) { continue; }
        verdict->key = mutation.key;
        if (verdict->status == STATUS_CONDITION_FAILED) {
            verdict->failed_condition = reader.condition_count + i;
        }
        return;
    }
}

// Returns what a put or a delete writes. A put that has expired by its commit is a delete there.
static struct mvcc_version version_of(const struct command_mutation *mutation, struct hlc_ts ts,
                                      struct hlc_ts prepared) {
    const struct hlc_ts expires = command_expiry_time(mutation->expiry, ts);
    if (mutation->kind == COMMAND_PUT && (expires.v == 0 || hlc_before(ts, expires))) {
        return (struct mvcc_version){mutation->value, ts, prepared, MVCC_PUT, .expires = expires};
    }
    if (expires.v != 0) { MARK("apply.born_expired"); }
    return (struct mvcc_version){.ts = ts, .prepared = prepared, .kind = MVCC_DELETE};
}

// The range may have held a whole collection.
static void invalidate_schemas(struct apply *self, const struct command_mutation *range,
                               struct hlc_ts ts) {
    struct apply_shard *shard = apply__shard(self, self->applying);
    if (command_may_hold_collection(range->key, range->value) &&
        apply_cutoff_invalidate(&shard->held.fence, ts)) {
        apply__held_put(self, shard);
    }
}

static void mutate(struct apply *self, const struct command_mutation *mutation, struct hlc_ts ts,
                   struct hlc_ts prepared) {
    struct mvcc_version version = version_of(mutation, ts, prepared);
    version.writers = self->writer;
    switch (mutation->kind) {
    case COMMAND_PUT:
        // How entries are grouped into turns differs from node to node.
        if (MUTANT(APPLY_LOCAL) && self->is_mid_turn) { return; }
        mvcc_put_version(self->batch, mutation->key, &version);
        break;
    case COMMAND_DELETE:
        if (MUTANT(UNKNOWN_ENTRY_IGNORED)) { return; }
        mvcc_put_version(self->batch, mutation->key, &version);
        break;
    case COMMAND_DELETE_RANGE:
        delete_keys(self, keys_of(self, mutation, ts), ts, prepared);
        invalidate_schemas(self, mutation, ts);
        return;
    case COMMAND_MERGE:
        apply__merge(self, mutation, ts, prepared);
        break;
    case COMMAND_EMIT:
    case COMMAND_CONSUME:
    case COMMAND_MUTATION_KIND_COUNT:
        ASSERT(false);
        return;
    }
    struct mvcc_version written = version;
    if (mutation->kind == COMMAND_MERGE) {
        (void)apply_merged_at(&self->merged, mutation->key, ts, &written);
    }
    note_written(self, mutation->key, ts, written.expires);
}

// The write lock keeps a key's commits in timestamp order, so the previous version is final.
static void put_record(struct apply *self, const struct command_mutation *put, struct hlc_ts ts,
                       struct hlc_ts prepared) {
    const struct command_meta before = meta_before(self, put->key, ts);
    const struct command_meta after = command_meta_next(before, put->meta, ts);
    uint8_t meta[COMMAND_META_SIZE_MAX];
    struct mvcc_version version = {put->value, ts, prepared, MVCC_PUT,
                                   .meta = command_meta_store(&after, meta)};
    version.writers = self->writer;
    mvcc_put_version(self->batch, put->key, &version);
    note_written(self, put->key, ts, HLC_ZERO);
}

static bool rewrites_newer(const struct command_mutation *mutation) {
    struct command_merge merge;
    return command_merge_of(mutation, &merge) && merge.type != COMMAND_MERGE_REGISTER;
}

void apply__read_ahead(struct apply *self, const struct apply_shard *shard, struct slice commit,
                       struct hlc_ts ts) {
    struct command_commit_reader reader = command_commit_mutations(commit);
    for (struct command_mutation mutation; command_commit_each(&reader, &mutation);) {
        if (mutation.kind == COMMAND_DELETE_RANGE) { (void)keys_of(self, &mutation, ts); }
        if (puts_record(&mutation)) {
            (void)meta_before(self, mutation.key, ts);
        } else if (reads_its_key(&mutation) && !shard_key_is_progress(mutation.key)) {
            (void)apply__read(self, &mutation, ts);
        }
        if (rewrites_newer(&mutation)) { apply__load_above(self, mutation.key, ts); }
        if (mutation.kind == COMMAND_CONSUME) {
            apply__journal_read_ahead(self, shard, &mutation, ts);
        }
    }
}

void apply__evaluate(struct apply *self, const struct apply_shard *shard, struct slice commit,
                     struct hlc_ts now, struct apply__verdict *out) {
    struct command_commit_reader reader;
    const enum status st = command_commit_open(&reader, commit);
    ASSERT(st == STATUS_OK);
    *out = (struct apply__verdict){.status = STATUS_OK, .conflict = COMMAND_REASON_READ};
    struct evaluation evaluation = {self, shard, now, .verdict = out};
    const struct command_completion completion = command_completion_of(commit);
    if (!check_cutoff(&evaluation, commit, completion.schema_at)) { return; }
    check_reads(&evaluation, &reader);
    check_conditions(&evaluation, &reader, completion.assumption_count);
    if (out->status == STATUS_OK) { check_ranges(&evaluation, reader); }
    if (out->status == STATUS_OK) { check_mutations(&evaluation, reader); }
    // The shard's first counter share makes the writes after it read their keys.
    if (out->status == STATUS_OK && evaluation.merges_in_home && !shard->has_shares) {
        apply__read_ahead(self, shard, commit, now);
    }
    if (!apply__reads_end(self)) { out->status = STATUS_NOT_CACHED; }
    if (out->status != STATUS_OK) { out->counters.count = 0; }
    out->completion = completion;
}

// The merges that are still prepared on the key may have to rewrite the new version.
static void charge_overtaken(const struct apply *self, const struct apply_shard *shard,
                             const struct command_mutation *mutation, struct hlc_ts ts) {
    struct mvcc_version version;
    if (lock_table_count(shard->locks) > 0 && rewrites_newer(mutation) &&
        apply_merged_at(&self->merged, mutation->key, ts, &version)) {
        lock_table_overtake(shard->locks, mutation->key, ts,
                            version.value.size + version.meta.size + version.writers.size);
    }
}

void apply__mutate(struct apply *self, const struct apply_shard *shard, struct slice commit,
                   struct hlc_ts ts, struct hlc_ts prepared) {
    struct command_commit_reader reader = command_commit_mutations(commit);
    const struct apply__source source = {reader.txn, command_trace_of(commit)};
    uint8_t writer[COMMAND_WRITER_SIZE_MAX];
    self->writer = command_writers_of(commit, &reader.txn, writer);
    for (uint32_t i = 0; i < reader.mutation_count; i++) {
        struct command_mutation mutation;
        const enum status st = command_commit_next_mutation(&reader, &mutation);
        ASSERT(st == STATUS_OK);
        if (command_is_of_effect(mutation.kind)) {
            apply__change_effects(self, shard, &mutation, &source, ts);
        } else if (shard_key_is_in_home(mutation.key)) {
            apply__home_write(self, &mutation, ts, prepared);
            note_written(self, mutation.key, ts, HLC_ZERO);
        } else if (puts_record(&mutation)) {
            put_record(self, &mutation, ts, prepared);
        } else {
            mutate(self, &mutation, ts, prepared);
        }
        charge_overtaken(self, shard, &mutation, ts);
    }
    self->writer = SLICE_EMPTY;
}

static void give_outcome(struct apply *self, const struct command_outcome *outcome,
                         struct slice rejected_key, struct apply_result *out) {
    struct codec_writer w = codec_rewrite(&self->result);
    command_outcome_encode(&w, outcome);
    if (outcome->status == STATUS_FAILED_PRECONDITION) { codec_put_slice(&w, rejected_key); }
    ASSERT(w.status == STATUS_OK);
    *out = (struct apply_result){.status = outcome->status, .payload = buf_slice(&self->result)};
}

// Nothing is kept of it: the same command may come again, and then be answered otherwise.
static void give_retry(struct apply *self, const struct command_txn_answer *answer,
                       struct apply_result *out) {
    buf_reset(&self->result);
    apply__answer(self, answer);
    *out =
        (struct apply_result){.status = STATUS_ABORTED_RETRY, .payload = buf_slice(&self->result)};
}

// A commit of this shard alone, as its entry has it.
struct one_phase {
    const struct log_entry *entry;
    struct slice commit;
    uint64_t name;  // of the request; 0 = its bytes name it
    struct txn_id txn;
};

// Outcomes of entries without a name are known by the bytes. An entry without one may also repeat
// one that had it: leaders hear of the cluster's version one after the other.
static bool is_of_request(const struct command_outcome *outcome, const struct one_phase *request) {
    const struct command_completion completion = command_completion_of(request->commit);
    if (completion.has_hashes) {
        // Only the gateway has the request, which it needs to check a restored outcome.
        return outcome->origin.keyspace != 0 || outcome->request_hash == completion.request_hash ||
               outcome->request_hash == completion.sent_hash;
    }
    if (outcome->origin.keyspace != 0) {
        return command_origin_matches(&outcome->origin, request->commit, outcome->request_hash);
    }
    if (outcome->request_hash == command_commit_sent_hash(request->commit)) { return true; }
    const bool named = request->name != 0;
    return outcome->request_hash ==
               (named ? request->name : command_commit_name(request->commit)) ||
           outcome->request_hash == command_commit_plain_hash(request->commit);
}

// True when *out is the answer: the id has an outcome already.
static bool is_repeat(struct apply *self, struct apply_shard *shard,
                      const struct one_phase *request, struct apply_result *out) {
    struct command_outcome first;
    const enum status found =
        apply__outcome_find(self, shard->id, request->txn, request->entry->timestamp, &first);
    if (found != STATUS_OK || MUTANT(NO_DEDUPE)) { return false; }
    const bool settled = first.status == STATUS_CANCELLED;
    if (!settled && !is_of_request(&first, request)) {
        MARK("apply.id_reused");
        out->status = STATUS_INVALID_ARGUMENT;
        return true;
    }
    MARK("apply.repeat");
    give_outcome(self, &first, SLICE_EMPTY, out);
    return true;
}

bool apply_retry_result(struct apply *self, struct shard_id shard, struct slice commit,
                        struct apply_result *out) {
    struct apply_shard *state = apply__shard(self, shard);
    const struct log_entry entry = {.timestamp = state->timestamp};
    const struct one_phase request = {
        .entry = &entry, .commit = commit, .txn = command_commit_mutations(commit).txn};
    *out = (struct apply_result){0};
    return is_repeat(self, state, &request, out);
}

static void trace_commit(const struct apply *self, const struct apply_shard *shard,
                         const struct txn_id *txn, struct trace_event event) {
    event.kind = TRACE_APPLIED;
    event.what = TRACE_ONE_PHASE;
    event.shard = shard->id.v;
    trace_note(self->trace, txn, event);
}

// True when *out is the answer: a lock is in the way. An attempt of the same transaction that is
// prepared here has to be resolved first, too.
static bool is_locked(struct apply *self, const struct apply_shard *shard, struct txn_id txn,
                      struct slice commit, struct apply_result *out) {
    const bool blind = MUTANT(OWN_ATTEMPT_PASSED);
    struct lock_conflict conflict = {.holder = blind ? NULL : lock_table_find(shard->locks, txn)};
    if (conflict.holder == NULL && !lock_table_conflicts(shard->locks, txn, commit, &conflict)) {
        return false;
    }
    MARK("apply.commit_locked");
    const struct command_txn_answer answer = {.state = COMMAND_TXN_NONE,
                                              .reason = COMMAND_REASON_LOCKED,
                                              .holder = conflict.holder->txn,
                                              .key = conflict.key};
    trace_commit(self, shard, &txn, (struct trace_event){.reason = COMMAND_REASON_LOCKED});
    give_retry(self, &answer, out);
    return true;
}

static void give_conflict(struct apply *self, const struct apply_shard *shard,
                          const struct txn_id *txn, const struct apply__verdict *verdict,
                          struct apply_result *out) {
    MARK("apply.commit_stale");
    const struct command_txn_answer answer = {.state = COMMAND_TXN_NONE,
                                              .reason = verdict->conflict,
                                              .timestamp = verdict->newer,
                                              .failed_condition = verdict->failed_condition,
                                              .key = verdict->key};
    trace_commit(self, shard, txn,
                 (struct trace_event){.state = COMMAND_TXN_ABORTED,
                                      .reason = (uint8_t)verdict->conflict,
                                      .value = verdict->newer.v});
    give_retry(self, &answer, out);
}

static enum command_txn_reason reason_of(enum status verdict) {
    if (verdict == STATUS_CONDITION_FAILED) { return COMMAND_REASON_CONDITION; }
    if (verdict == STATUS_RESOURCE_EXHAUSTED) { return COMMAND_REASON_TOO_MANY; }
    return verdict == STATUS_OK ? COMMAND_REASON_NONE : COMMAND_REASON_TYPE;
}

// A lease renewal begins by validating and rewriting a deadline. A copy of it therefore fails
// validation, and its sender then finds the lease renewed, so it needs no stored outcome.
static bool is_renewal(struct command_commit_reader reader, struct slice commit) {
    struct command_span read;
    if (reader.read_count == 0 || command_commit_next_read(&reader, &read) != STATUS_OK ||
        command_reserved_kind(read.start) != COMMAND_RESERVED_RENEWAL) {
        return false;
    }
    struct command_mutation first;
    reader = command_commit_mutations(commit);
    return command_commit_each(&reader, &first) && first.kind == COMMAND_PUT &&
           slice_equal(first.key, read.start);
}

static void commit_at_once(struct apply *self, struct apply_shard *shard,
                           const struct log_entry *entry, struct apply_result *out) {
    struct one_phase request = {.entry = entry};
    request.commit = command_named_open(entry->payload, &request.name);
    if (command_commit_verify(request.commit) != STATUS_OK) {
        MARK("apply.not_a_commit");
        out->status = STATUS_INVALID_ARGUMENT;
        return;
    }
    struct command_commit_reader reader;
    const enum status opened = command_commit_open(&reader, request.commit);
    ASSERT(opened == STATUS_OK);
    request.txn = reader.txn;
    if (is_repeat(self, shard, &request, out)) { return; }
    out->status = command_fence_admit(&shard->held.fence, reader.restore);
    if (out->status != STATUS_OK || is_locked(self, shard, reader.txn, request.commit, out)) {
        return;
    }
    struct apply__verdict verdict;
    apply__evaluate(self, shard, request.commit, entry->timestamp, &verdict);
    if (verdict.status == STATUS_NOT_CACHED) {
        out->status = verdict.status;
        return;
    }
    if (verdict.status == STATUS_ABORTED_RETRY) {
        give_conflict(self, shard, &reader.txn, &verdict, out);
        return;
    }
    if (verdict.completion.has_hashes) { request.name = verdict.completion.request_hash; }
    if (verdict.status == STATUS_CONDITION_FAILED) {
        verdict.failed_condition = command_completion_position(
            &verdict.completion, reader.condition_count, verdict.failed_condition);
    }
    if (verdict.status == STATUS_OK) {
        apply__mutate(self, shard, request.commit, entry->timestamp, entry->timestamp);
    }
    struct command_outcome outcome = {
        .status = verdict.status,
        .timestamp = entry->timestamp,
        .failed_condition = verdict.status == STATUS_FAILED_PRECONDITION ? verdict.rejection
                                                                         : verdict.failed_condition,
        .counters = verdict.counters,
        .user = command_registration_of(request.commit).user,
        .request_hash =
            request.name != 0 ? request.name : command_commit_sent_hash(request.commit)};
    const bool committed = verdict.status == STATUS_OK;
    trace_commit(self, shard, &reader.txn,
                 (struct trace_event){
                     .state = committed ? COMMAND_TXN_COMMITTED : COMMAND_TXN_ABORTED,
                     .reason = (uint8_t)reason_of(verdict.status),
                     .value = entry->timestamp.v,
                 });
    if (!committed || !apply__use_receipts(self, shard) || !is_renewal(reader, request.commit)) {
        apply__outcome_put(self, shard, reader.txn, &outcome, request.commit);
        apply__journal_outcome(self, shard, reader.txn, &outcome, outcome.timestamp);
    }
    if (verdict.cause != 0) { outcome.failed_condition = verdict.cause; }
    give_outcome(self, &outcome, verdict.key, out);
}

void apply__command(struct apply *self, struct apply_shard *shard, const struct log_entry *entry,
                    struct apply_result *out) {
    ASSERT(shard->epoch != 0);
    ASSERT(hlc_before(shard->timestamp, entry->timestamp));
    struct shard_reshape reshape;
    if (shard_reshape_decode(entry->payload, &reshape)) {
        out->status = apply__reshape(self, shard, &reshape, entry->timestamp);
        return;
    }
    if ((entry->shard_epoch != shard->epoch || shard->held.ceded) && !MUTANT(EPOCH_UNCHECKED)) {
        MARK("apply.other_epoch");
        out->status = STATUS_STALE_SHARD_MAP;
        return;
    }
    struct hlc_ts left_gc;
    if (shard_cede_decode(entry->payload, &left_gc)) {
        out->status = apply__cede(self, shard, entry->timestamp, left_gc);
        return;
    }
    if (command_is_fence_order(entry->payload)) {
        out->status = apply__fence_order(shard, entry);
        apply__held_put(self, shard);
        return;
    }
    if (command_is_retain(entry->payload)) {
        apply__retain(self, shard, entry, out);
        return;
    }
    if (!command_is_resolve(entry->payload)) {
        apply__note_writes(shard, entry->timestamp, entry->timestamp);
    }
    apply__reads_begin(self);
    apply__ids_open(self, shard);
    if (command_is_prepare(entry->payload)) {
        apply__prepare(self, shard, entry, out);
    } else if (command_is_resolve(entry->payload)) {
        apply__resolve(self, shard, entry, out);
    } else if (command_is_acts(entry->payload)) {
        apply__acts(self, shard, entry, out);
    } else if (command_is_import(entry->payload)) {
        apply__import(self, shard, entry, out);
    } else {
        commit_at_once(self, shard, entry, out);
    }
    if (!apply__reads_end(self)) { *out = (struct apply_result){.status = STATUS_NOT_CACHED}; }
    apply__ids_close(self, out->status == STATUS_NOT_CACHED ? shard : NULL);
}
