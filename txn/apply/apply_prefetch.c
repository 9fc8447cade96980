// SPDX-License-Identifier: Apache-2.0
// Starts the reads of entries that wait to be replicated or applied, so that their cache misses
// overlap. That only costs time while the data is cached, so a shard prefetches only for a while
// after it has had to defer an entry.
#include "dataplane/shard/shard_home.h"
#include "storage/engine/engine_view.h"
#include "txn/apply/apply_internal.h"
#include "txn/command/command_txn.h"

void apply__prefetch_query(struct apply *self, const struct apply_query *query) {
    struct miss_cache *cache = self->budget.misses;
    if (query->kind == APPLY_WALK_EFFECT) {
        miss_cache_prefetch(cache, ENGINE_EFFECT, query->start);
        return;
    }
    uint8_t low[MVCC_KEY_SIZE_MAX];
    uint8_t high[MVCC_KEY_SIZE_MAX];
    const struct slice start = slice_make(low, mvcc_key_encode(query->start, query->ts, low));
    if (query->end.size == 0 || query->kind == APPLY_WALK_BASE) {
        miss_cache_prefetch(cache, ENGINE_VERSION, start);
    } else {
        miss_cache_warm(cache, ENGINE_VERSION, start,
                        slice_make(high, mvcc_key_encode(query->end, HLC_MAX, high)));
    }
}

// An empty end stands for the key alone.
static void prefetch(struct apply *self, struct slice start, struct slice end) {
    apply__prefetch_query(self,
                          &(struct apply_query){APPLY_WALK_VERSION, start, end, .ts = HLC_MAX});
}

// Runs the lookups to learn their keys. Most ids need none.
static void prefetch_id(struct apply *self, struct shard_id id, struct txn_id txn, bool prepares) {
    const struct apply_budget before = self->budget;  // a leader may be checking a request
    struct command_outcome outcome;
    apply__reads_begin(self);
    self->budget.exceeded = true;  // after a miss, lookups only prefetch
    (void)!apply_outcome(self, id, txn, &outcome);
    if (prepares) { (void)apply_txn_state(self, id, txn); }
    self->budget = before;
}

// Reads what the store has in memory, and requests nothing.
struct probe {
    struct engine_view view;
    struct mvcc_reader *reader;  // NULL until the first read
};

static bool is_cached(struct probe *self, struct slice key) {
    struct mvcc_version version;
    if (self->reader == NULL) { self->reader = mvcc_reader_create(&self->view.base); }
    const enum status st = mvcc_read_stored(self->reader, key, HLC_MAX, &version);
    return st == STATUS_OK || st == STATUS_NOT_FOUND;
}

static void prefetch_commit(struct apply *self, struct shard_id id, struct slice commit,
                            bool prepares, struct probe *probe) {
    struct command_commit_reader reader;
    if (command_commit_open(&reader, commit) != STATUS_OK) { return; }
    prefetch_id(self, id, reader.txn, prepares);
    for (uint32_t i = 0; i < reader.read_count; i++) {
        struct command_span read;
        if (command_commit_next_read(&reader, &read) != STATUS_OK) { return; }
        if (read.end.size > 0 ||
            !apply__recent_proves(self, apply__shard(self, id), read.start, reader.snapshot)) {
            prefetch(self, read.start, read.end);
        }
    }
    for (uint32_t i = 0; i < reader.condition_count; i++) {
        struct command_condition condition;
        if (command_commit_next_condition(&reader, &condition) != STATUS_OK) { return; }
        // The Bloom filters usually prove an absence, for a fraction of the cost of a job.
        if (condition.kind != COMMAND_ABSENT || !is_cached(probe, condition.key)) {
            prefetch(self, condition.key, SLICE_EMPTY);
        }
    }
    for (uint32_t i = 0; i < reader.mutation_count; i++) {
        struct command_mutation mutation;
        if (command_commit_next_mutation(&reader, &mutation) != STATUS_OK) { return; }
        if (mutation.kind == COMMAND_DELETE_RANGE) {
            prefetch(self, mutation.key, mutation.value);
        } else if (mutation.kind == COMMAND_CONSUME) {
            apply__prefetch_consume(self, &mutation);
        } else if (mutation.kind == COMMAND_MERGE || shard_key_is_in_home(mutation.key) ||
                   shard_key_has_record(mutation.key)) {
            prefetch(self, mutation.key, SLICE_EMPTY);
        }
    }
}

void apply__prefetch(void *ctx, struct shard_id id, const struct log_entry *entries,
                     uint32_t count) {
    struct apply *self = ctx;
    struct apply_shard *shard = apply__shard(self, id);
    struct probe probe = {0};
    engine_view_init(&probe.view, self->engine, ENGINE_REACH_CACHE);
    for (uint32_t i = 0; i < count && shard->prefetches > 0 && !shard->hollow; i++) {
        struct command_prepare_view prepare;
        uint64_t name = 0;
        const struct slice payload = entries[i].payload;
        if (entries[i].kind != LOG_ENTRY_COMMAND) { continue; }
        shard->prefetches--;
        if (!command_is_prepare(payload)) {
            prefetch_commit(self, id, command_named_open(payload, &name), false, &probe);
        } else if (command_prepare_decode(payload, &prepare) == STATUS_OK) {
            prefetch_commit(self, id, prepare.part, true, &probe);
        }
    }
    mvcc_reader_destroy(probe.reader);
}
