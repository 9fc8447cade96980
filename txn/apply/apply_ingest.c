// SPDX-License-Identifier: Apache-2.0
// The chunks of an incoming snapshot. Where there are jobs, one expands and checks the waiting
// chunks, and compares them with the store. The loop only writes the differences, while the next
// job runs.
//
// A brief is handled alone, because what follows it depends on its verdict.
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "storage/snapshot/snapshot_progress.h"
#include "txn/apply/apply_internal.h"
#include "txn/apply/apply_transfers.h"

enum {
    RING_SIZE = 16,
    BATCHES_SIZE_MAX = 512 << 10,  // a job ends at this size, and none begins while as much waits
};

struct chunk {
    struct bytes *bytes;
    struct engine_batch *batch;  // NULL for a brief
    enum status status;
    enum state_brief verdict;
};

// Invariant: written <= ready <= compared <= submitted <= queued. The job owns the chunks from
// `ready` to `submitted`, and `compared`.
struct queue {
    struct apply_ingest ingest;  // first
    struct engine *engine;
    struct chunk ring[RING_SIZE];
    uint64_t written;
    uint64_t ready;
    uint64_t compared;
    uint64_t submitted;
    uint64_t queued;
    uint32_t percent;
    struct apply *charged;  // whose read_ahead_size includes charged_size; NULL at first
    uint64_t charged_size;
};

static struct queue *queue_of(struct apply_ingest *ingest) {
    return (struct queue *)(void *)ingest;
}

static uint64_t batch_size(const struct chunk *chunk) {
    return chunk->batch != NULL ? engine_batch_size(chunk->batch) : 0;
}

static void run(struct job *job) {
    struct queue *self = (struct queue *)(void *)job;
    struct snapshot_ingest *stream = self->ingest.stream;
    for (uint64_t size = 0; self->compared < self->submitted && size < BATCHES_SIZE_MAX;) {
        struct chunk *chunk = &self->ring[self->compared++ % RING_SIZE];
        const struct slice bytes = bytes_slice(chunk->bytes);
        chunk->status = chunk->batch == NULL ? snapshot_ingest_brief(stream, bytes, &chunk->verdict)
                                             : snapshot_ingest_compare(stream, bytes, chunk->batch);
        size += batch_size(chunk);
    }
}

static void release(struct chunk *chunk) {
    bytes_unref(chunk->bytes);
    if (chunk->batch != NULL) { engine_batch_destroy(chunk->batch); }
    *chunk = (struct chunk){0};
}

static void destroy(struct queue *self) {
    for (uint32_t i = 0; i < RING_SIZE; i++) {
        release(&self->ring[i]);
    }
    snapshot_ingest_destroy(self->ingest.stream);
    buf_deinit(&self->ingest.seen.prepared_keys);
    mem_free(self);
}

static void done(struct job *job) {
    struct queue *self = (struct queue *)(void *)job;
    self->ingest.running = false;
    self->ready = self->compared;
    self->percent = snapshot_ingest_percent(self->ingest.stream);
    if (job_is_abandoned(job)) { destroy(self); }
}

void apply__ingest_start(struct apply_shard *shard, const struct snapshot_range *range,
                         snapshot_check_fn check) {
    apply__ingest_stop(shard);
    struct queue *queue = mem_alloc(sizeof(*queue));
    queue->engine = range->engine;
    struct apply_ingest *self = shard->ingest = &queue->ingest;
    self->job.run = run;
    self->job.done = done;
    self->job.rank = JOB_CHUNK;
    self->stream = snapshot_ingest_create(range, check, self);
    buf_init(&self->seen.prepared_keys, SIZE_MAX / 2);
}

static void charge(struct apply *apply, struct queue *self, uint64_t size) {
    apply->read_ahead_size += size - self->charged_size;
    self->charged = apply;
    self->charged_size = size;
}

void apply__ingest_stop(struct apply_shard *shard) {
    struct queue *self = queue_of(shard->ingest);
    if (self == NULL) { return; }
    shard->ingest = NULL;
    if (self->charged != NULL) { charge(self->charged, self, 0); }
    if (self->ingest.running) {
        job_abandon(&self->ingest.job);
    } else {
        destroy(self);
    }
}

uint32_t apply_ingest_percent(struct apply *self, struct shard_id id) {
    const struct queue *queue = queue_of(apply__shard(self, id)->ingest);
    return queue != NULL ? queue->percent : 0;
}

static void enqueue(struct queue *self, struct bytes *bytes, bool is_brief) {
    ASSERT(self->queued - self->written < RING_SIZE);
    self->ring[self->queued++ % RING_SIZE] =
        (struct chunk){bytes, .batch = is_brief ? NULL : engine_batch_create(self->engine)};
}

static void submit(const struct jobs *jobs, struct queue *self) {
    self->submitted = self->queued;
    if (jobs != NULL) {
        self->ingest.running = jobs_submit(jobs, &self->ingest.job) == STATUS_OK;
    } else {
        run(&self->ingest.job);
        done(&self->ingest.job);
    }
}

// A job that is refused is submitted again with the next call.
static void compare_ahead(struct apply *apply, struct queue *self) {
    uint64_t size = 0;
    for (uint64_t i = self->written; i < self->ready; i++) {
        size += batch_size(&self->ring[i % RING_SIZE]);
    }
    if (!self->ingest.running && self->ready < self->queued && size < BATCHES_SIZE_MAX) {
        submit(apply_jobs(apply), self);
    }
    charge(apply, self, size + (self->ingest.running ? BATCHES_SIZE_MAX : 0));
}

static bool port_ingest_ahead(void *ctx, struct shard_id id, struct bytes *chunk) {
    struct queue *self = queue_of(apply__shard(ctx, id)->ingest);
    ASSERT(self != NULL);
    if (apply_jobs(ctx) == NULL || self->queued - self->written == RING_SIZE) { return false; }
    enqueue(self, bytes_ref(chunk), false);
    return true;
}

// `out_verdict` is NULL unless the chunk is a brief.
static enum status port_ingest_brief(void *ctx, struct shard_id id, struct slice bytes,
                                     enum state_brief *out_verdict) {
    struct apply_shard *shard = apply__shard(ctx, id);
    struct queue *self = queue_of(shard->ingest);
    ASSERT((shard->hollow || shard->staged) && self != NULL);
    if (self->written == self->queued) { enqueue(self, bytes_copy(bytes), out_verdict != NULL); }
    compare_ahead(ctx, self);
    if (self->written == self->ready) { return STATUS_NOT_CACHED; }
    struct chunk *chunk = &self->ring[self->written++ % RING_SIZE];
    ASSERT((chunk->batch == NULL) == (out_verdict != NULL) && chunk->bytes->size == bytes.size);
    enum status st = chunk->status;
    if (st == STATUS_OK && out_verdict != NULL) { *out_verdict = chunk->verdict; }
    if (st == STATUS_OK && out_verdict == NULL) {
        st = snapshot_ingest_write(self->ingest.stream, chunk->batch);
    }
    release(chunk);
    shard->spoiled = shard->spoiled || st != STATUS_OK;
    if (st == STATUS_OK) { compare_ahead(ctx, self); }
    return st;
}

static enum status port_ingest(void *ctx, struct shard_id id, struct slice chunk) {
    return port_ingest_brief(ctx, id, chunk, NULL);
}

void apply__ingest_port(struct state_machine *port) {
    port->ingest = port_ingest;
    port->ingest_ahead = port_ingest_ahead;
    port->ingest_brief = port_ingest_brief;
}
