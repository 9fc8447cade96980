// SPDX-License-Identifier: Apache-2.0
// The size of a shard, by the store's estimates.
//
// An estimate reads the index of each file at the shard's boundaries. After a compaction or a split
// those blocks are not cached, and on a busy disk all shards together take seconds. So callers that
// ask again and again get the figure of the last job. One job runs at a time, for all shards that
// were asked for since the one before began.
#include "dataplane/base/mem.h"
#include "txn/apply/apply_internal.h"

// A space of receipts. The shards on this node that share it after a split divide its size equally.
struct share {
    uint64_t name;
    uint32_t shard_count;  // 0 ends a list
};

struct measure {
    struct shard_id shard;
    uint64_t life;
    struct bytes *low;
    struct bytes *high;
    uint64_t size;
    uint64_t effects_size;  // its share
    struct share *shares;
    uint64_t receipts_size;  // besides
};

struct apply_size_job {
    struct job job;  // first
    struct apply *apply;
    struct engine *engine;
    struct measure *measures;
    uint32_t count;
};

uint64_t apply__size_between(struct engine *engine, struct slice low, struct slice high) {
    return engine_approximate_size(engine, ENGINE_VERSION, low, high) +
           engine_approximate_size(engine, ENGINE_EFFECT, low, high);
}

// Returns NULL if the shard's range has not been set.
static const struct snapshot_span *versions_of(const struct apply_shard *shard,
                                               struct apply__spans *spans) {
    apply__spans(shard, spans);
    return spans->count < APPLY_SPAN_COUNT ? NULL : &spans->items[APPLY_SPAN_VERSIONS];
}

uint64_t apply_size(struct apply *self, struct shard_id id) {
    ENGINE_MAY_BLOCK("index blocks only, for a snapshot or the first digest");
    struct apply__spans spans;
    const struct snapshot_span *span = versions_of(apply__shard(self, id), &spans);
    return span == NULL ? 0 : apply__size_between(self->engine, span->start, span->end);
}

static struct share *shares_of(const struct apply *self, const struct apply_shard *shard) {
    struct share *shares = mem_alloc_array(shard->receipts.count + 2, sizeof(*shares));
    uint32_t count = 0;
    if (shard->receipts.has_own) { shares[count++] = (struct share){shard->space, 1}; }
    for (uint32_t i = 0; i < shard->receipts.count; i++) {
        const uint64_t name = shard->receipts.inherited[i].name;
        uint32_t at = 0;
        while (at < count && shares[at].name != name) {
            at++;
        }
        if (at < count) { continue; }
        shares[count++] = (struct share){name, apply__receipts_sharers(self, name, shard->id)};
    }
    return shares;
}

static uint64_t size_of(struct engine *engine, const struct share *shares) {
    uint64_t size = 0;
    for (const struct share *it = shares; it->shard_count > 0; it++) {
        uint8_t low[APPLY_SHARD_KEY_SIZE];
        uint8_t high[APPLY_SHARD_KEY_SIZE];
        size += engine_approximate_size(
                    engine, ENGINE_LOCAL,
                    apply__shard_key(APPLY_LOCAL_RECEIPTS, (struct shard_id){it->name}, low),
                    apply__shard_key(APPLY_LOCAL_RECEIPTS, (struct shard_id){it->name + 1}, high)) /
                it->shard_count;
    }
    return size;
}

uint64_t apply__receipts_size(struct apply *self, const struct apply_shard *shard) {
    ENGINE_MAY_BLOCK("index blocks only, for `shard show` and pins");
    struct share *shares = shares_of(self, shard);
    const uint64_t size = size_of(self->engine, shares);
    mem_free(shares);
    return size;
}

// --- In a job ---

static void destroy(struct apply_size_job *self) {
    for (uint32_t i = 0; i < self->count; i++) {
        bytes_unref(self->measures[i].low);
        bytes_unref(self->measures[i].high);
        mem_free(self->measures[i].shares);
    }
    mem_free(self->measures);
    mem_free(self);
}

static void run(struct job *job) {
    struct apply_size_job *self = (struct apply_size_job *)(void *)job;
    for (uint32_t i = 0; i < self->count && !job_is_abandoned(job); i++) {
        struct measure *measure = &self->measures[i];
        const struct slice low = bytes_slice(measure->low);
        const struct slice high = bytes_slice(measure->high);
        measure->effects_size = engine_approximate_size(self->engine, ENGINE_EFFECT, low, high);
        measure->size = measure->effects_size +
                        engine_approximate_size(self->engine, ENGINE_VERSION, low, high);
        measure->receipts_size = size_of(self->engine, measure->shares);
    }
}

static void start(struct apply *apply);

static void done(struct job *job) {
    struct apply_size_job *self = (struct apply_size_job *)(void *)job;
    if (!job_is_abandoned(job)) {
        for (uint32_t i = 0; i < self->count; i++) {
            struct apply_shard *shard = apply__find(self->apply, self->measures[i].shard);
            if (shard == NULL) { continue; }
            shard->size = self->measures[i].size;
            shard->effects_size = self->measures[i].effects_size;
            shard->receipts_size = self->measures[i].receipts_size;
            shard->size_life = self->measures[i].life;
        }
        self->apply->size_job = NULL;
        start(self->apply);
    }
    destroy(self);
}

static void add(struct apply_size_job *self, struct apply_shard *shard) {
    struct apply__spans spans;
    const struct snapshot_span *span = versions_of(shard, &spans);
    shard->size_wanted = false;
    if (span == NULL) { return; }
    self->measures = mem_realloc(self->measures, (self->count + 1) * sizeof(*self->measures));
    self->measures[self->count++] =
        (struct measure){shard->id, apply_life(self->apply, shard->id), bytes_copy(span->start),
                         bytes_copy(span->end), .shares = shares_of(self->apply, shard)};
}

// A job that is refused is forgotten: its callers ask again.
static void start(struct apply *apply) {
    struct apply_size_job *self = mem_alloc(sizeof(*self));
    self->job.run = run;
    self->job.done = done;
    self->job.rank = JOB_LONG;
    self->apply = apply;
    self->engine = apply->engine;
    for (struct apply_shard *shard = NULL; (shard = apply__next(apply, shard)) != NULL;) {
        if (shard->size_wanted) { add(self, shard); }
    }
    if (self->count > 0 && jobs_submit(apply->jobs, &self->job) == STATUS_OK) {
        apply->size_job = &self->job;
    } else {
        destroy(self);
    }
}

bool apply_recent_size(struct apply *self, struct shard_id id, uint64_t *out_size) {
    if (self->jobs == NULL) {
        *out_size = apply_size(self, id);
        return true;
    }
    struct apply_shard *shard = apply__shard(self, id);
    shard->size_wanted = true;
    if (self->size_job == NULL) { start(self); }
    *out_size = shard->size;
    return shard->size_life == apply_life(self, id);
}

uint64_t apply_effects_size(struct apply *self, struct shard_id id) {
    struct apply__spans spans;
    const struct apply_shard *shard = apply__shard(self, id);
    const struct snapshot_span *span = versions_of(shard, &spans);
    if (self->jobs == NULL && span != NULL) {
        return engine_approximate_size(self->engine, ENGINE_EFFECT, span->start, span->end);
    }
    (void)apply_recent_size(self, id, &(uint64_t){0});
    return shard->effects_size;
}

uint64_t apply_receipts_size(struct apply *self, struct shard_id id) {
    const struct apply_shard *shard = apply__shard(self, id);
    return self->jobs == NULL ? apply__receipts_size(self, shard) : shard->receipts_size;
}

void apply__size_abandon(struct apply *self) {
    if (self->size_job != NULL) { job_abandon(self->size_job); }
    self->size_job = NULL;
}
