// SPDX-License-Identifier: Apache-2.0
// The chunks of a snapshot on their way out. Where there are jobs, one reads and compresses the
// next chunks while those before are sent. It reads several, because the loop collects a job once a
// turn, and the turns of a busy node are long. It is no long job: a repair must continue however
// busy the node is.
#include "txn/apply/apply_export.h"

#include "dataplane/base/mem.h"
#include "txn/apply/apply_transfers.h"

enum {
    CHUNK_SIZE_MAX = 1 << 30,
    JOB_CHUNKS_MAX = 8,
    JOB_SIZE_IN_CHUNKS = 4,  // a job ends when its output is as large as so many full chunks
    BUFFER_COUNT = 3,        // in which a chunk is built
    RING_SIZE = 2 * JOB_CHUNKS_MAX,
};

struct chunk {
    struct bytes *whole;
    struct bytes *brief;  // may be NULL
    bool last;
};

// The port shows it as a state_export.
struct apply_export {
    struct job job;  // first
    bool running;
    bool wants_compression;
    struct bytes *given_brief;
    // The chunks from `given` to `ready` are the loop's, and the rest of the ring is the job's.
    struct chunk ring[RING_SIZE];
    uint64_t given;
    uint64_t ready;
    uint64_t ready_size;
    uint64_t charged_size;  // its part of read_ahead_size
    // The job's, while it runs:
    struct state_export *view;
    uint32_t size_max;
    uint64_t read;
    enum status status;
    bool ended;
    struct buf scratch;
};

static void export_free(struct apply_export *self) {
    snapshot_export_close(self->view);
    for (uint32_t i = 0; i < RING_SIZE; i++) {
        bytes_unref(self->ring[i].whole);
        bytes_unref(self->ring[i].brief);
    }
    bytes_unref(self->given_brief);
    buf_deinit(&self->scratch);
    mem_free(self);
}

// Returns the size of the chunk.
static size_t read_chunk(struct apply_export *self) {
    buf_reset(&self->scratch);
    self->status = snapshot_export_next(self->view, self->size_max, &self->scratch, &self->ended);
    if (self->status != STATUS_OK) { return 0; }
    struct chunk *chunk = &self->ring[self->read++ % RING_SIZE];
    *chunk = (struct chunk){bytes_copy(buf_slice(&self->scratch)), .last = self->ended};
    buf_reset(&self->scratch);
    if (snapshot_export_brief(self->view, &self->scratch) == STATUS_OK) {
        chunk->brief = bytes_copy(buf_slice(&self->scratch));
    }
    return chunk->whole->size;
}

static bool has_more(const struct apply_export *self) {
    return self->status == STATUS_OK && !self->ended;
}

static uint64_t job_size_max(const struct apply_export *self) {
    return (uint64_t)JOB_SIZE_IN_CHUNKS * self->size_max;
}

static void run(struct job *job) {
    struct apply_export *self = (struct apply_export *)(void *)job;
    uint64_t size = 0;
    for (uint32_t i = 0; i < JOB_CHUNKS_MAX && size < job_size_max(self) && has_more(self); i++) {
        size += read_chunk(self);
    }
}

static void done(struct job *job) {
    struct apply_export *self = (struct apply_export *)(void *)job;
    self->running = false;
    for (; self->ready < self->read; self->ready++) {
        self->ready_size += self->ring[self->ready % RING_SIZE].whole->size;
    }
    if (job_is_abandoned(job)) { export_free(self); }
}

struct state_export *apply__export_of(struct state_export *view) {
    struct apply_export *self = mem_alloc(sizeof(*self));
    self->job.run = run;
    self->job.done = done;
    self->job.rank = JOB_CHUNK;
    self->view = view;
    buf_init(&self->scratch, CHUNK_SIZE_MAX);
    return (struct state_export *)(void *)self;
}

// A job that is refused is submitted again when the next chunk is asked for.
static void read_ahead(const struct jobs *jobs, struct apply_export *self, uint32_t size_max) {
    if (self->running || !has_more(self)) { return; }
    self->size_max = size_max;
    if (self->ready - self->given > JOB_CHUNKS_MAX || self->ready_size >= job_size_max(self)) {
        return;
    }
    self->running = jobs_submit(jobs, &self->job) == STATUS_OK;
}

static enum status give(struct apply_export *self, struct buf *out, bool *out_last) {
    if (self->given == self->ready) {
        return self->running || self->status == STATUS_OK ? STATUS_NOT_CACHED : self->status;
    }
    struct chunk *chunk = &self->ring[self->given % RING_SIZE];
    const enum status st = buf_append(out, bytes_slice(chunk->whole));
    if (st != STATUS_OK) { return st; }
    self->given++;
    self->ready_size -= chunk->whole->size;
    bytes_unref(chunk->whole);
    bytes_unref(self->given_brief);
    self->given_brief = chunk->brief;
    *out_last = chunk->last;
    *chunk = (struct chunk){0};
    return STATUS_OK;
}

static void charge(struct apply *apply, struct apply_export *self, uint64_t size) {
    apply->read_ahead_size += size - self->charged_size;
    self->charged_size = size;
}

uint64_t apply_read_ahead_size(const struct apply *self) {
    return self->read_ahead_size;
}

static enum status port_export_next(void *ctx, struct state_export *state, uint32_t size_max,
                                    struct buf *out, bool *out_last) {
    const struct jobs *jobs = apply_jobs(ctx);
    struct apply_export *self = (struct apply_export *)(void *)state;
    if (self->wants_compression && !self->running) { snapshot_export_compress(self->view); }
    if (jobs == NULL) { return snapshot_export_next(self->view, size_max, out, out_last); }
    const enum status st = give(self, out, out_last);
    read_ahead(jobs, self, size_max);
    const uint64_t reserved_chunks = BUFFER_COUNT + (self->running ? JOB_SIZE_IN_CHUNKS : 0);
    charge(ctx, self, self->ready_size + reserved_chunks * size_max);
    return st;
}

static enum status port_export_brief(void *ctx, const struct state_export *state, struct buf *out) {
    const struct apply_export *self = (const struct apply_export *)(const void *)state;
    if (apply_jobs(ctx) == NULL) { return snapshot_export_brief(self->view, out); }
    if (self->given_brief == NULL) { return STATUS_RESOURCE_EXHAUSTED; }
    return buf_append(out, bytes_slice(self->given_brief));
}

static void port_export_compress(void *ctx, struct state_export *state) {
    (void)ctx;
    ((struct apply_export *)(void *)state)->wants_compression = true;
}

static void port_export_close(void *ctx, struct state_export *state) {
    struct apply_export *self = (struct apply_export *)(void *)state;
    charge(ctx, self, 0);
    if (self->running) {
        job_abandon(&self->job);
    } else {
        export_free(self);
    }
}

void apply__export_port(struct state_machine *port) {
    port->export_next = port_export_next;
    port->export_brief = port_export_brief;
    port->export_compress = port_export_compress;
    port->export_close = port_export_close;
}
