// SPDX-License-Identifier: Apache-2.0
// What is kept in ENGINE_LOCAL: per shard the applied index, per transaction its outcome.
//
//   0x10 | be64 shard             -> u8 format | u64 applied index | u64 largest command timestamp
//   0x11 | be64 space | id        -> u8 format | outcome; spaces: apply_space.c
//   0x12 | be64 shard             -> u8 format                 while hollow (apply_snapshot.c)
//   0x13 | be64 shard             -> u8 format | base of the latest snapshot taken in
//   0x14 | be64 space | id        -> record of a transaction (apply_record.c)
//   0x15 | be64 shard             -> as 0x10, of the snapshot that the stage completes
//   0x16 | be64 shard | ...       -> the stage (storage/snapshot)
//   0x18 | be64 shard             -> its range (apply_range.c)
//   0x19 | be64 shard             -> its frontier and pins (apply_retain.c)
//   0x1C | be64 shard | ...       -> its journal (apply_journal.c)
//   0x1D | be64 shard             -> proofs of committed splits, opaque here
//   0x1E to 0x20                  -> receipts, which replace 0x11 and 0x14 (apply_receipt_store.c)
//   0x2A | be64 shard | id        -> a follower (apply_follower.c)
//
// An outcome older than APPLY_OUTCOME_KEPT_US counts as absent, judged by the timestamps of the
// entries alone, so that all replicas agree. Its removal then decides nothing and may happen at any
// time: the key needs no date in it, and a commit costs one look-up. Rejected: a bucket per day in
// the key (two look-ups per commit) and an index by time (two records per commit).
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "dataplane/base/tables.h"
#include "txn/apply/apply_garbage.h"
#include "txn/apply/apply_internal.h"
#include "txn/apply/apply_range.h"

struct shard_node {
    struct apply_shard shard;  // first: the public face is the node
    struct table_handle hh;
};

struct slice apply__shard_key(uint8_t kind, struct shard_id id, uint8_t *out) {
    out[0] = kind;
    codec_store_be64(out + 1, id.v);
    return slice_make(out, APPLY_SHARD_KEY_SIZE);
}

// Reads one record into scratch and opens a reader behind its format byte. Anything but OK and
// NOT_FOUND ends the process: without its local records a replica cannot go on the same as others.
static enum status local_get(struct apply *self, struct slice key, struct codec_reader *out) {
    const enum status st = engine_get(self->engine, ENGINE_LOCAL, key, &self->scratch);
    if (st == STATUS_NOT_FOUND) { return st; }
    if (st != STATUS_OK) { FATAL("cannot read the data store: %s", status_text(st)); }
    codec_reader_init(out, buf_slice(&self->scratch));
    if (codec_get_u8(out) != APPLY_LOCAL_FORMAT) { FATAL("a local record has an unknown format"); }
    return STATUS_OK;
}

// Reads a record of an index and a timestamp. Returns the index; 0 = there is none.
static uint64_t get_index(struct apply *self, uint8_t kind, struct shard_id id,
                          struct hlc_ts *out_timestamp) {
    uint8_t key[APPLY_SHARD_KEY_SIZE];
    struct codec_reader r;
    if (local_get(self, apply__shard_key(kind, id, key), &r) == STATUS_NOT_FOUND) { return 0; }
    const uint64_t index = codec_get_u64(&r);
    out_timestamp->v = codec_get_u64(&r);
    if (codec_finish(&r) != STATUS_OK) {
        FATAL("shard %llu: cannot decode its applied index", (unsigned long long)id.v);
    }
    return index;
}

static void load(struct apply *self, struct apply_shard *shard) {
    uint8_t key[APPLY_SHARD_KEY_SIZE];
    struct codec_reader r;
    const struct snapshot_stage stage = apply__stage(self, shard->id);
    shard->staged = !snapshot_stage_is_empty(&stage);
    apply__range_load(self, shard);
    // The mark first: what stands beside it is a part of something.
    if (local_get(self, apply__shard_key(APPLY_LOCAL_HOLLOW, shard->id, key), &r) == STATUS_OK) {
        shard->hollow = true;
        shard->sealed = get_index(self, APPLY_LOCAL_SEAL, shard->id, &shard->sealed_timestamp);
        return;
    }
    shard->applied = get_index(self, APPLY_LOCAL_APPLIED, shard->id, &shard->timestamp);
    self->largest = hlc_larger(self->largest, shard->timestamp);
    apply__index_load(self, shard);
}

static struct shard_node *find_node(const struct apply *self, struct shard_id id) {
    struct shard_node *head = (struct shard_node *)self->shards;
    struct shard_node *node = NULL;
    HASH_FIND(hh, head, &id, sizeof(id), node);
    return node;
}

struct apply_shard *apply__find(const struct apply *self, struct shard_id id) {
    return (struct apply_shard *)find_node(self, id);
}

struct apply_shard *apply__next(const struct apply *self, const struct apply_shard *before) {
    return before == NULL ? self->shards : ((const struct shard_node *)before)->hh.next;
}

struct apply_shard *apply__shard(struct apply *self, struct shard_id id) {
    ASSERT(id.v != 0);
    if (self->last_shard != NULL && shard_id_equal(self->last_shard->id, id)) {
        return self->last_shard;
    }
    struct shard_node *node = find_node(self, id);
    if (node == NULL) {
        ENGINE_MAY_BLOCK("once when a replica opens");
        struct shard_node *head = (struct shard_node *)self->shards;
        node = mem_alloc(sizeof(*node));
        node->shard.id = id;
        node->shard.locks = lock_table_create_in(&self->lock_pool);
        load(self, &node->shard);
        apply__held_load(self, &node->shard);
        if (!node->shard.hollow) { apply__locks_load(self, &node->shard); }
        HASH_ADD(hh, head, shard.id, sizeof(node->shard.id), node);
        self->shards = &head->shard;
    }
    self->last_shard = &node->shard;
    return &node->shard;
}

static void node_destroy(struct apply *self, struct shard_node *node) {
    struct shard_node *head = (struct shard_node *)self->shards;
    HASH_DEL(head, node);
    self->shards = head == NULL ? NULL : &head->shard;
    apply_ids_clear(self->ids);
    ASSERT(node->shard.digest == NULL);  // a walk that nobody closed
    bytes_unref(node->shard.range_start);
    bytes_unref(node->shard.range_end);
    bytes_unref(node->shard.move_next);
    mem_free(node->shard.closed);
    apply__receipts_unload(&node->shard);
    bytes_unref(node->shard.lineage);
    command_held_deinit(&node->shard.held);
    apply__ingest_stop(&node->shard);
    lock_table_destroy(node->shard.locks);
    apply__forget(self, &node->shard);
    mem_free(node);
}

void apply_unload(struct apply *self, struct shard_id shard) {
    struct shard_node *node = find_node(self, shard);
    if (node == NULL || !node->shard.removed || node->shard.ranged) { return; }
    self->last_shard = NULL;
    node_destroy(self, node);
}

void apply__shards_destroy(struct apply *self) {
    self->last_shard = NULL;
    while (self->shards != NULL) {
        node_destroy(self, (struct shard_node *)self->shards);
    }
}

void apply__change_range(struct apply *self, struct apply_shard *shard, struct slice start,
                         struct slice end) {
    ASSERT(end.size == 0 || slice_compare(start, end) <= 0);
    const bool same = shard->range_start != NULL &&
                      slice_equal(bytes_slice(shard->range_start), start) &&
                      slice_equal(bytes_slice(shard->range_end), end);
    if (same) { return; }
    apply__forget(self, shard);
    if (shard->digest != NULL) { apply__digest_stale(shard->digest); }
    struct bytes *before[] = {shard->range_start, shard->range_end};  // the arguments may view them
    shard->range_start = bytes_copy(start);
    shard->range_end = bytes_copy(end);
    bytes_unref(before[0]);
    bytes_unref(before[1]);
}

void apply_set_range(struct apply *self, struct shard_id shard, struct slice start,
                     struct slice end) {
    struct apply_shard *state = apply__shard(self, shard);
    state->removed = false;
    if (!state->ranged) { apply__change_range(self, state, start, end); }
}

static void put_index(struct apply *self, uint8_t kind, struct shard_id id, uint64_t index,
                      struct hlc_ts timestamp) {
    uint8_t key[APPLY_SHARD_KEY_SIZE];
    uint8_t value[1 + 2 * sizeof(uint64_t)];
    value[0] = APPLY_LOCAL_FORMAT;
    codec_store_u64(value + 1, index);
    codec_store_u64(value + 1 + sizeof(uint64_t), timestamp.v);
    engine_put(self->batch, ENGINE_LOCAL, apply__shard_key(kind, id, key),
               slice_make(value, sizeof(value)));
}

void apply__put_applied(struct apply *self, const struct apply_shard *shard) {
    put_index(self, APPLY_LOCAL_APPLIED, shard->id, shard->applied, shard->timestamp);
}

void apply__put_seal(struct apply *self, const struct apply_shard *shard) {
    put_index(self, APPLY_LOCAL_SEAL, shard->id, shard->sealed, shard->sealed_timestamp);
}

void apply__write_batch(struct apply *self) {
    apply_ids_clear(self->ids);
    if (engine_batch_count(self->batch) == 0) { return; }
    const enum status st = engine_write(self->engine, self->batch, false);
    const bool skips = st == STATUS_NO_SPACE && MUTANT(FULL_DISK_SKIPS);
    if (st != STATUS_OK && !skips) {
        FATAL("cannot write committed log entries to the data store: %s", status_text(st));
    }
    engine_batch_clear(self->batch);
    miss_cache_submit(self->budget.misses);
    mvcc_reader_refresh(self->reader);
    if (self->budget.reader != NULL) { mvcc_reader_refresh(self->budget.reader); }
}

// The bug: the applied index goes ahead, in a batch of its own.
static void write_applied_apart(struct apply *self, const struct apply_shard *shard) {
    struct engine_batch *effects = self->batch;
    self->batch = engine_batch_create(self->engine);
    apply__put_applied(self, shard);
    apply__write_batch(self);
    engine_batch_destroy(self->batch);
    self->batch = effects;
}

void apply__commit(struct apply *self, const struct apply_shard *shard) {
    if (MUTANT(APPLIED_APART)) { write_applied_apart(self, shard); }
    apply_merged_flush(&self->merged, self->batch);
    apply__put_applied(self, shard);
    apply__write_batch(self);
}

bool apply__is_written(const struct apply *self) {
    return engine_batch_count(self->batch) == 0 && self->merged.keys == NULL && !self->is_resolving;
}

bool apply__is_old(uint64_t kept_us, struct hlc_ts ended, struct hlc_ts now) {
    return hlc_before(hlc_add_us(ended, kept_us), now);
}

enum status apply__outcome_find(struct apply *self, struct shard_id id, struct txn_id txn,
                                struct hlc_ts now, struct command_outcome *out) {
    const struct apply_shard *shard = apply__shard(self, id);
    const struct apply__age age = apply__age_of(self, shard, apply__aging(self, shard, now));
    bool found = apply__legacy_outcome_find(self, shard, txn, out);
    if (found && apply__is_old(age.kept_us, out->timestamp, age.now)) {
        MARK("apply.outcome_too_old");
        found = false;
    }
    return apply__receipts_outcome(apply__receipts_of(self, shard, txn, now), &age, found, out)
               ? STATUS_OK
               : STATUS_NOT_FOUND;
}

void apply__outcome_put(struct apply *self, struct apply_shard *shard, struct txn_id txn,
                        const struct command_outcome *outcome, struct slice commit) {
    if (apply__use_receipts(self, shard)) {
        const struct apply_receipt receipt = {.outcome = *outcome};
        apply__receipt_put(self, shard, txn, receipt, commit);
    } else {
        apply__legacy_outcome_put(self, shard, txn, outcome);
    }
}

enum status apply_outcome(struct apply *self, struct shard_id shard, struct txn_id txn,
                          struct command_outcome *out) {
    struct command_outcome found;
    const enum status st = apply__outcome_find(self, shard, txn, apply_latest(self, shard), &found);
    if (st == STATUS_OK) { *out = found; }
    return st;
}

void apply__remove_shard(struct apply *self, struct shard_id id) {
    struct apply_shard *shard = apply__shard(self, id);
    ASSERT(apply__is_written(self));
    ASSERT(shard->digest == NULL);
    uint8_t key[APPLY_SHARD_KEY_SIZE];
    engine_remove(self->batch, ENGINE_LOCAL, apply__shard_key(APPLY_LOCAL_PROOFS, id, key));
    apply__drop(self, shard);
    apply__range_remove(self, shard);
    apply__write_batch(self);
    apply__ingest_stop(shard);
    apply__locks_clear(self, shard);
    apply__forget(self, shard);
    // What this node was told of the shard is no part of the replica: another one, that was told of
    // before this one went, may be opened next.
    *shard = (struct apply_shard){.id = id,
                                  .epoch = shard->epoch,
                                  .removed = true,
                                  .space = id.v,
                                  .range_start = shard->range_start,
                                  .range_end = shard->range_end,
                                  .locks = shard->locks};
}
