// SPDX-License-Identifier: Apache-2.0
// The port: each entry is written to the store as one batch, before the next one is evaluated.
//
// The store's write buffer collects those batches for RocksDB, and every read goes through it. So
// an entry sees all earlier ones, and nothing here depends on how entries are grouped into turns.
//
// A crash at any point loses a suffix of the batches. Since an entry's effects, its outcome and the
// applied index are in one batch, the replay from that index finds exactly the state in which the
// next entry was evaluated the first time, and evaluates it the same.
#include "txn/apply/apply.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "storage/spans/spans.h"
#include "txn/apply/apply_backup.h"
#include "txn/apply/apply_garbage.h"
#include "txn/apply/apply_internal.h"
#include "txn/apply/apply_range.h"
#include "txn/apply/apply_reads.h"

#include <string.h>

enum {
    RESULT_SIZE_MAX = 1 << 20,  // answers to COMMAND_RESOLUTIONS_MAX resolutions
    RESOLVED_SIZE_MAX = 64 << 20,
};

static uint64_t port_applied(void *ctx, struct shard_id id) {
    struct apply *self = ctx;
    return apply__shard(self, id)->applied;
}

static void port_apply(void *ctx, struct shard_id id, const struct log_entry *entry,
                       struct apply_result *out) {
    struct apply *self = ctx;
    struct apply_shard *shard = apply__shard(self, id);
    ASSERT(!shard->hollow);
    ASSERT(entry->index == shard->applied + 1);
    ASSERT(apply__is_written(self));
    *out = (struct apply_result){.status = STATUS_OK, .payload = SLICE_EMPTY};
    self->applying = id;
    if (entry->index == 1) { shard->expiry_bound_known = true; }  // a log starts with no versions
    self->now = self->effects_at = entry->timestamp;
    self->entry_version = entry->cluster_version;
    if (shard->walks != NULL && apply__waits(self, shard)) {  // the replica was reopened
        out->status = STATUS_NOT_CACHED;
        return;
    }
    if (entry->kind == LOG_ENTRY_COMMAND) { apply__command(self, shard, entry, out); }
    out->merged_size = self->merged.size;
    if (out->status == STATUS_NOT_CACHED) {
        apply__defer(self, shard);
        ASSERT(apply__is_written(self));
        return;
    }
    if (shard->walks != NULL) { apply__walks_drop(shard); }
    shard->applied = entry->index;
    apply__advance(self, shard, entry->timestamp);
    apply__journal_expire(self, shard);
    apply__commit(self, shard);
    if (MUTANT(APPLY_LOCAL)) { self->is_mid_turn = true; }
}

static bool port_waits(void *ctx, struct shard_id id) {
    return apply__waits(ctx, apply__shard(ctx, id));
}

static void port_end(void *ctx) {
    struct apply *self = ctx;
    self->is_mid_turn = false;
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&self->resolved));
    while (codec_remaining(&r) > 0) {
        const struct shard_id shard = {codec_get_u64(&r)};
        struct txn_id txn;
        const struct slice id = codec_get_raw(&r, sizeof(txn.v));
        ASSERT(r.status == STATUS_OK);
        memcpy(txn.v, id.data, sizeof(txn.v));
        if (self->on_resolved != NULL) { self->on_resolved(self->on_resolved_ctx, shard, txn); }
    }
    buf_reset(&self->resolved);
}

void apply_on_resolved(struct apply *self,
                       void (*resolved)(void *ctx, struct shard_id shard, struct txn_id txn),
                       void *ctx) {
    self->on_resolved = resolved;
    self->on_resolved_ctx = ctx;
}

void apply_set_observer(struct apply *self, const struct apply_observer *observer) {
    self->observer = *observer;
}

struct hlc_ts apply_expiry_bound(struct apply *self, struct shard_id shard) {
    const struct apply_shard *state = apply__shard(self, shard);
    return state->expiry_bound_known ? state->expiry_bound : HLC_MAX;
}

struct hlc_ts apply_latest(struct apply *self, struct shard_id shard) {
    return apply__shard(self, shard)->timestamp;
}

void apply__forget(struct apply *self, struct apply_shard *shard) {
    outbox_index_destroy(shard->effects);
    shard->effects = NULL;
    shard->life = 0;
    apply__walks_drop(shard);
    apply__middle_drop(shard);
    if (!MUTANT(RECENT_KEPT)) { shard->recording = false; }
    if (self->splitting) { return; }
    shard->expiry_bound_known = false;
    if (self->observer.reset != NULL) { self->observer.reset(self->observer.ctx, shard->id); }
}

void apply__resolved(struct apply *self, struct shard_id shard, struct txn_id txn) {
    struct codec_writer w;
    codec_writer_init(&w, &self->resolved);
    codec_put_u64(&w, shard.v);
    codec_put_raw(&w, slice_make(txn.v, sizeof(txn.v)));
    ASSERT(w.status == STATUS_OK);  // a turn applies far fewer
}

static struct hlc_ts port_unresolved(void *ctx, struct shard_id id) {
    return lock_table_min_prepared(apply__shard(ctx, id)->locks);
}

struct fair_pool *apply_lock_pool(struct apply *self) {
    return &self->lock_pool;
}

const struct lock_table *apply_locks(struct apply *self, struct shard_id shard) {
    return apply__shard(self, shard)->locks;
}

void apply_set_trace(struct apply *self, struct trace *trace) {
    self->trace = trace;
}

void apply_set_kept(struct apply *self, uint64_t kept_us) {
    self->kept_us = kept_us;
}

static void port_remove(void *ctx, struct shard_id id) {
    struct apply *self = ctx;
    apply__remove_shard(self, id);
}

struct apply *apply_create(struct engine *engine) {
    ASSERT(engine != NULL);
    struct apply *self = mem_alloc(sizeof(*self));
    self->engine = spans_create(engine);  // every write of a version must go through it
    self->batch = engine_batch_create(self->engine);
    self->reader = mvcc_reader_create(engine);
    self->budget.misses = miss_cache_create(engine, self->batch);
    buf_init(&self->scratch, LOCAL_VALUE_SIZE_MAX);
    self->ids = apply_ids_create();
    buf_init(&self->receipts, APPLY_RECEIPTS_SIZE_MAX);
    buf_init(&self->result, RESULT_SIZE_MAX);
    buf_init(&self->resolved, RESOLVED_SIZE_MAX);
    self->kept_us = APPLY_OUTCOME_KEPT_US;
    self->port = (struct state_machine){.ctx = self,
                                        .applied = port_applied,
                                        .foresee = apply__prefetch,
                                        .apply = port_apply,
                                        .waits = port_waits,
                                        .end = port_end,
                                        .remove = port_remove,
                                        .unresolved = port_unresolved};
    apply__snapshot_port(&self->port);
    apply__digest_port(&self->port);
    apply__range_port(&self->port);
    apply__absorb_port(&self->port);
    apply__ranges_load(self);
    return self;
}

void apply_destroy(struct apply *self) {
    if (self == NULL) { return; }
    apply__size_abandon(self);
    apply__filters_end(self);
    apply__flatten_end(self);
    apply__shards_destroy(self);
    fair_pool_deinit(&self->lock_pool);
    mem_free(self->unswept);
    mem_free(self->ranged);
    apply_ids_destroy(self->ids);
    apply_merged_clear(&self->merged);
    buf_deinit(&self->scratch);
    buf_deinit(&self->receipts);
    buf_deinit(&self->result);
    buf_deinit(&self->resolved);
    mvcc_reader_destroy(self->reader);
    mvcc_reader_destroy(self->budget.reader);
    miss_cache_destroy(self->budget.misses);
    engine_batch_destroy(self->batch);
    engine_close(self->engine);
    mem_free(self);
}

const struct state_machine *apply_machine(struct apply *self) {
    return &self->port;
}

void apply_set_epoch(struct apply *self, struct shard_id shard, uint64_t epoch) {
    ASSERT(epoch != 0);
    struct apply_shard *state = apply__shard(self, shard);
    if (state->ranged) { return; }
    ASSERT(epoch >= state->epoch);
    state->epoch = epoch;
}

struct mvcc_reader *apply_reader(struct apply *self) {
    return self->reader;
}

void apply_set_jobs(struct apply *self, const struct jobs *jobs) {
    self->jobs = jobs;
    apply__size_abandon(self);
}

const struct jobs *apply_jobs(const struct apply *self) {
    return self->jobs;
}

struct engine *apply_store(struct apply *self) {
    return self->engine;
}

uint64_t apply_life(struct apply *self, struct shard_id shard) {
    struct apply_shard *state = apply__shard(self, shard);
    if (state->life == 0) { state->life = ++self->lives; }
    return state->life;
}
