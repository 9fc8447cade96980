// SPDX-License-Identifier: Apache-2.0
// The chunks of a snapshot on their way out. Where there are jobs, one reads the next chunk while
// the one before is sent. It is no long job: a repair must continue however busy the node is.
#include "txn/apply/apply_export.h"

#include "dataplane/base/mem.h"

enum { CHUNK_SIZE_MAX = 1 << 30 };

// The port shows it as a state_export.
struct apply_export {
    struct job job;  // first
    bool running;
    bool ready;  // the job has read a chunk that was not asked for since
    struct buf given_brief;
    // The job's, while it runs:
    struct state_export *view;
    uint32_t size_max;
    enum status status;
    struct buf chunk;
    struct buf brief;  // empty = there is none
    bool last;
};

static void export_free(struct apply_export *self) {
    snapshot_export_close(self->view);
    buf_deinit(&self->chunk);
    buf_deinit(&self->brief);
    buf_deinit(&self->given_brief);
    mem_free(self);
}

static void run(struct job *job) {
    struct apply_export *self = (struct apply_export *)(void *)job;
    buf_reset(&self->chunk);
    buf_reset(&self->brief);
    self->status = snapshot_export_next(self->view, self->size_max, &self->chunk, &self->last);
    if (self->status == STATUS_OK && snapshot_export_brief(self->view, &self->brief) != STATUS_OK) {
        buf_reset(&self->brief);
    }
}

static void done(struct job *job) {
    struct apply_export *self = (struct apply_export *)(void *)job;
    self->running = false;
    self->ready = true;
    if (job_is_abandoned(job)) { export_free(self); }
}

struct state_export *apply__export_of(struct state_export *view) {
    struct apply_export *self = mem_alloc(sizeof(*self));
    self->job.run = run;
    self->job.done = done;
    self->job.rank = JOB_CHUNK;
    self->view = view;
    buf_init(&self->chunk, CHUNK_SIZE_MAX);
    buf_init(&self->brief, CHUNK_SIZE_MAX);
    buf_init(&self->given_brief, CHUNK_SIZE_MAX);
    return (struct state_export *)(void *)self;
}

// A job that is refused is submitted again when its chunk is asked for.
static void read_ahead(const struct jobs *jobs, struct apply_export *self, uint32_t size_max) {
    if (self->running) { return; }
    self->size_max = size_max;
    self->running = jobs_submit(jobs, &self->job) == STATUS_OK;
}

static enum status port_export_next(void *ctx, struct state_export *state, uint32_t size_max,
                                    struct buf *out, bool *out_last) {
    const struct jobs *jobs = apply_jobs(ctx);
    struct apply_export *self = (struct apply_export *)(void *)state;
    if (jobs == NULL) { return snapshot_export_next(self->view, size_max, out, out_last); }
    if (!self->ready) {
        read_ahead(jobs, self, size_max);
        return STATUS_NOT_CACHED;
    }
    const enum status st =
        self->status != STATUS_OK ? self->status : buf_append(out, buf_slice(&self->chunk));
    if (st != STATUS_OK) { return st; }
    const struct buf spare = self->given_brief;
    self->given_brief = self->brief;
    self->brief = spare;
    self->ready = false;
    *out_last = self->last;
    if (!self->last) { read_ahead(jobs, self, size_max); }
    return STATUS_OK;
}

static enum status port_export_brief(void *ctx, const struct state_export *state, struct buf *out) {
    const struct apply_export *self = (const struct apply_export *)(const void *)state;
    if (apply_jobs(ctx) == NULL) { return snapshot_export_brief(self->view, out); }
    if (self->given_brief.size == 0) { return STATUS_RESOURCE_EXHAUSTED; }
    return buf_append(out, buf_slice(&self->given_brief));
}

static void port_export_close(void *ctx, struct state_export *state) {
    struct apply_export *self = (struct apply_export *)(void *)state;
    (void)ctx;
    if (self->running) {
        job_abandon(&self->job);
    } else {
        export_free(self);
    }
}

void apply__export_port(struct state_machine *port) {
    port->export_next = port_export_next;
    port->export_brief = port_export_brief;
    port->export_close = port_export_close;
}
