// SPDX-License-Identifier: Apache-2.0
// The chunks of an incoming snapshot. Where there are jobs, one checks each chunk and compares it
// with the store. The loop only writes the differences.
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "txn/apply/apply_internal.h"

static void run(struct job *job) {
    struct apply_ingest *self = (struct apply_ingest *)(void *)job;
    self->status = self->is_brief ? snapshot_ingest_brief(self->stream, self->chunk, &self->verdict)
                                  : snapshot_ingest_compare(self->stream, self->chunk);
}

static void destroy(struct apply_ingest *self) {
    snapshot_ingest_destroy(self->stream);
    buf_deinit(&self->seen.prepared_keys);
    bytes_unref(self->copy);
    mem_free(self);
}

static void done(struct job *job) {
    struct apply_ingest *self = (struct apply_ingest *)(void *)job;
    self->running = false;
    self->ready = true;
    if (job_is_abandoned(job)) { destroy(self); }
}

void apply__ingest_start(struct apply_shard *shard, const struct snapshot_range *range,
                         snapshot_check_fn check) {
    apply__ingest_stop(shard);
    struct apply_ingest *self = shard->ingest = mem_alloc(sizeof(*self));
    self->job.run = run;
    self->job.done = done;
    self->job.rank = JOB_CHUNK;
    self->stream = snapshot_ingest_create(range, check, self);
    buf_init(&self->seen.prepared_keys, SIZE_MAX / 2);
}

void apply__ingest_stop(struct apply_shard *shard) {
    if (shard->ingest != NULL && shard->ingest->running) {
        job_abandon(&shard->ingest->job);
    } else if (shard->ingest != NULL) {
        destroy(shard->ingest);
    }
    shard->ingest = NULL;
}

// `out_verdict` is NULL unless the chunk is a brief.
static enum status port_ingest_brief(void *ctx, struct shard_id id, struct slice chunk,
                                     enum state_brief *out_verdict) {
    const struct jobs *jobs = apply_jobs(ctx);
    struct apply_shard *shard = apply__shard(ctx, id);
    struct apply_ingest *self = shard->ingest;
    ASSERT((shard->hollow || shard->staged) && self != NULL);
    if (self->copy == NULL) {
        self->copy = jobs != NULL ? bytes_copy(chunk) : NULL;
        self->chunk = jobs != NULL ? bytes_slice(self->copy) : chunk;
        self->is_brief = out_verdict != NULL;
    }
    ASSERT(self->is_brief == (out_verdict != NULL) && self->chunk.size == chunk.size);
    if (jobs == NULL) {
        run(&self->job);
    } else if (!self->ready) {
        if (!self->running) { self->running = jobs_submit(jobs, &self->job) == STATUS_OK; }
        return STATUS_NOT_CACHED;
    }
    bytes_unref(self->copy);
    self->copy = NULL;
    self->ready = false;
    enum status st = self->status;
    if (st == STATUS_OK && out_verdict != NULL) { *out_verdict = self->verdict; }
    if (st == STATUS_OK && out_verdict == NULL) { st = snapshot_ingest_write(self->stream); }
    shard->spoiled = shard->spoiled || st != STATUS_OK;
    return st;
}

static enum status port_ingest(void *ctx, struct shard_id id, struct slice chunk) {
    return port_ingest_brief(ctx, id, chunk, NULL);
}

void apply__ingest_port(struct state_machine *port) {
    port->ingest = port_ingest;
    port->ingest_brief = port_ingest_brief;
}
