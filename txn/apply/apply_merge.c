// SPDX-License-Identifier: Apache-2.0
// Typed writes that commute, folded into whole values as they are applied.
//
// Merges of one key share their locks, so their transactions may be resolved in another order than
// that of their commit timestamps. One that comes late is folded into every later merge of the key
// as well. Those are still unread: a reader at or above its timestamp waits for its lock, whose
// prepare lies below it. Two that commit at one timestamp become one version.
//
// A bound holds whatever becomes of what is prepared and not resolved: all that could push the
// number over it counts as if it had been (escrow; O'Neil, TODS 11(4), 1986).
// The leader proposes a merge only when that changes no answer (participant_merge.c). Leaders of
// earlier releases do not check, and their entries must apply here as they do there.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "txn/apply/apply_home.h"
#include "txn/apply/apply_internal.h"
#include "txn/command/command_context.h"
#include "txn/command/command_merge.h"

#include <assert.h>

enum { MERGED_SIZE_MAX = SHARD_VALUE_SIZE_MAX + 2 * COMMAND_MERGE_ELEMENT_SIZE_MAX };

enum mvcc_kind apply_merge_kind(enum command_merge_type type) {
    static_assert((int)MVCC_REGISTER - (int)MVCC_COUNTER ==
                      (int)COMMAND_MERGE_REGISTER - (int)COMMAND_MERGE_COUNTER,
                  "kinds on disk follow the types");
    return (enum mvcc_kind)(MVCC_COUNTER + (int)type - (int)COMMAND_MERGE_COUNTER);
}

bool apply__value_at(struct apply *self, const struct command_mutation *write, struct hlc_ts ts,
                     struct hlc_ts now, struct mvcc_version *out) {
    struct mvcc_version gathered;
    *out = apply__read(self, write, ts);
    // What is gathered is above what the store shows, or stands in its place.
    if (apply_merged_at(&self->merged, write->key, ts, &gathered) &&
        !hlc_before(gathered.ts, out->ts)) {
        *out = gathered;
    }
    mvcc_expire(out, now);
    return out->kind != MVCC_DELETE;
}

// --- Bounds ---

struct pending {
    int64_t down;  // the sum of what may still be taken away
    int64_t up;
};

static void add_saturating(int64_t *sum, int64_t amount) {
    if (__builtin_add_overflow(*sum, amount, sum)) { *sum = amount < 0 ? INT64_MIN : INT64_MAX; }
}

static void pending_visit(void *ctx, const struct lock_holder *holder, struct slice encoded) {
    (void)holder;
    struct pending *pending = ctx;
    struct command_merge merge;
    const enum status st = command_merge_decode(encoded, &merge);
    ASSERT(st == STATUS_OK);
    add_saturating(merge.amount < 0 ? &pending->down : &pending->up, merge.amount);
}

// `value` is the number with this operation in it.
static bool keeps_bounds(const struct apply_shard *shard, const struct command_merge *merge,
                         struct slice key, struct slice value) {
    if (!merge->has_min && !merge->has_max) { return true; }
    struct pending pending = {0};
    int64_t number = 0;
    const enum status st = command_merge_number(value, true, &number);
    ASSERT(st == STATUS_OK);
    lock_table_each_merge(shard->locks, key, pending_visit, &pending);
    int64_t low = number;
    int64_t high = number;
    add_saturating(&low, pending.down);
    add_saturating(&high, pending.up);
    return (!merge->has_min || low >= merge->min) && (!merge->has_max || high <= merge->max);
}

// --- Evaluation ---

// The value is final: an increment that returns it locks the key, and commits before the expiry.
static void note_value(struct slice key, struct slice value, struct hlc_ts expires,
                       struct command_counters *counters) {
    struct command_counter counter = {.id = command_counter_id(key), .expires = expires};
    const enum status st = command_merge_number(value, true, &counter.value);
    ASSERT(st == STATUS_OK);
    (void)command_counters_add(counters, counter);  // command_commit_check has counted them
}

enum apply__merge_verdict apply__merge_check(struct apply *self, const struct apply_shard *shard,
                                             const struct command_mutation *mutation,
                                             struct hlc_ts now, struct apply__verdict *commit) {
    struct command_merge merge;
    struct mvcc_version newest = {0};
    enum status st = command_merge_decode(mutation->value, &merge);
    ASSERT(st == STATUS_OK);  // the payload was verified
    // apply__merge reads the key in any case, when it is too late to defer the entry.
    if (merge.assigns || merge.resets) { (void)apply__read(self, mutation, HLC_MAX); }
    if (merge.assigns) { return APPLY_MERGE_STANDS; }
    const bool found = !merge.resets && apply__value_at(self, mutation, HLC_MAX, now, &newest);
    if (found && newest.kind != apply_merge_kind(merge.type)) {
        MARK("apply.merge_of_another_type");
        commit->cause = COMMAND_REJECTED_WRONG_TYPE;
        return APPLY_MERGE_OF_ANOTHER_TYPE;
    }
    const struct hlc_ts expires = found ? newest.expires : HLC_ZERO;
    if (found && expires.v == 0 && merge.expiry.kind != COMMAND_EXPIRES_NEVER) {
        commit->rejection = COMMAND_REJECTED_TTL;
        commit->newer = newest.ts;
        return APPLY_MERGE_IS_PERMANENT;
    }
    commit->until = mvcc_sooner(commit->until, expires);
    struct buf merged;
    buf_init(&merged, MERGED_SIZE_MAX);
    st = command_merge_apply(&merge, found ? newest.value : SLICE_EMPTY, found, &merged);
    if (st == STATUS_CORRUPT) { FATAL("cannot decode a typed value"); }
    enum apply__merge_verdict verdict = APPLY_MERGE_STANDS;
    if (st != STATUS_OK) {
        MARK("apply.merge_is_full");
        commit->cause = command_merge_rejection(&merge, st);
        verdict = APPLY_MERGE_IS_FULL;
    } else if (!keeps_bounds(shard, &merge, mutation->key, buf_slice(&merged))) {
        MARK("apply.merge_out_of_bounds");
        verdict = APPLY_MERGE_OUT_OF_BOUNDS;
    } else if (merge.returns) {
        note_value(mutation->key, buf_slice(&merged), expires, &commit->counters);
    }
    buf_deinit(&merged);
    return verdict;
}

// --- Effects ---

// What is gathered stands in the place of what the store shows.
static void load_version(struct apply_merged *merged, struct slice key,
                         const struct mvcc_version *version) {
    struct mvcc_version gathered;
    const bool found = apply_merged_at(merged, key, version->ts, &gathered);
    if (!found || !hlc_equal(gathered.ts, version->ts)) {
        apply_merged_put(merged, key, version, false);
    }
}

void apply__load_above(struct apply *self, struct slice key, struct hlc_ts ts) {
    if (hlc_before(apply_latest(self, self->applying), ts) ||
        apply_merged_is_loaded(&self->merged, key, ts)) {
        return;
    }
    const struct apply_walk *newer =
        apply__walk(self, (struct apply_query){APPLY_WALK_NEWER, key, .ts = ts});
    struct mvcc_version *versions = mem_alloc_array(newer->count + 1, sizeof(*versions));
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&newer->rows));
    for (uint32_t i = 0; i < newer->count; i++) {
        versions[i] = apply_walk_next_version(&r);
    }
    // Oldest first, or each insertion would move all the others.
    for (uint32_t i = newer->count; i > 0; i--) {
        load_version(&self->merged, key, &versions[i - 1]);
    }
    mem_free(versions);
    apply_merged_set_loaded(&self->merged, key, ts);
}

// An operation that takes effect.
struct folding {
    struct slice key;
    struct command_merge merge;
};

// `before` becomes the version `out` with the operation in it; NULL: there was none. One that would
// become too large stays as it is: only a leader of an earlier release admits such an operation.
static void fold(struct apply *self, const struct folding *folding,
                 const struct mvcc_version *before, struct mvcc_version out) {
    struct buf merged;
    buf_init(&merged, MERGED_SIZE_MAX);
    const enum status st = command_merge_apply(
        &folding->merge, before == NULL ? SLICE_EMPTY : before->value, before != NULL, &merged);
    if (st == STATUS_CORRUPT) { FATAL("cannot decode a typed value"); }
    if (st == STATUS_OK) {
        out.kind = apply_merge_kind(folding->merge.type);
        out.value = buf_slice(&merged);
        apply_merged_put(&self->merged, folding->key, &out, true);
    } else {
        MARK("apply.merge_lost_its_room");
    }
    buf_deinit(&merged);
}

// Adds a late merge to the newer versions. Those from its expiry on belong to a new counter.
static void fold_above(struct apply *self, const struct folding *folding, struct hlc_ts ts,
                       struct hlc_ts expires) {
    const enum mvcc_kind kind = apply_merge_kind(folding->merge.type);
    const struct hlc_ts end = expires.v == 0 ? HLC_MAX : expires;
    struct mvcc_version version;
    apply__load_above(self, folding->key, ts);
    while (apply_merged_after(&self->merged, folding->key, ts, &version) && version.kind == kind &&
           hlc_before(version.ts, end)) {
        MARK("apply.merge_below_another");
        ts = version.ts;
        fold(self, folding, &version, version);
    }
}

void apply__merge(struct apply *self, const struct command_mutation *mutation, struct hlc_ts ts,
                  struct hlc_ts prepared) {
    struct folding folding = {.key = mutation->key};
    struct mvcc_version version;
    const enum status st = command_merge_decode(mutation->value, &folding.merge);
    ASSERT(st == STATUS_OK);
    const enum mvcc_kind kind = apply_merge_kind(folding.merge.type);
    const bool found = apply__value_at(self, mutation, ts, ts, &version);
    struct mvcc_version own = {.ts = ts, .prepared = prepared, .writers = self->writer};
    uint8_t writers[COMMAND_WRITERS_SIZE_MAX];
    if (found && hlc_equal(version.ts, ts)) {
        own.prepared = hlc_smaller(prepared, version.prepared);
        own.writers = command_writers_add(version.writers, self->writer, writers);
    }
    const bool continues = found && version.kind == kind && !command_merge_replaces(&folding.merge);
    own.expires = continues ? version.expires : command_expiry_time(folding.merge.expiry, ts);
    if (own.expires.v != 0 && !hlc_before(ts, own.expires)) {
        const struct mvcc_version expired = {
            .ts = ts, .prepared = prepared, .kind = MVCC_DELETE, .writers = own.writers};
        apply_merged_put(&self->merged, folding.key, &expired, true);
        return;
    }
    fold(self, &folding, continues ? &version : NULL, own);
    // A register that was written later stays. An assignment has had the key to itself.
    if (folding.merge.type == COMMAND_MERGE_REGISTER || folding.merge.assigns) { return; }
    fold_above(self, &folding, ts, own.expires);
}
