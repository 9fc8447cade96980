// SPDX-License-Identifier: Apache-2.0
// Runs the point reads of a turn as one job, with one wakeup and one cursor for all.
//
// Each read is a participant_job of its own, so it is canceled, validated and sent to the disk like
// any other. The batch only replaces its first stage, the lookup in the cache. The loop does the
// lookups that no thread has done: those of a small or rejected batch, and those beyond
// ROWS_SIZE_MAX. Batching therefore never fails a read, and holds few large values at a time.
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/tables.h"
#include "txn/participant/participant_internal.h"

enum { READS_MAX = 128, ROWS_SIZE_MAX = 512 << 10, BUSY_BATCHES = 8 };
enum { CACHE_LINE_SIZE = 64, PREFETCH_ROWS_SIZE = 256 };

struct participant_batch {
    struct job job;  // first
    struct participant_batch *prev;
    struct participant_batch *next;
    uint32_t count;
    uint32_t run_count;  // the first reads, which a thread has handled
    struct participant_job *reads[READS_MAX];
};

// The cursor is opened after all snapshots were chosen, so it shows every version that they need.
static void run(struct job *job) {
    struct participant_batch *self = (struct participant_batch *)(void *)job;
    struct engine_view view;
    engine_view_init(&view, self->reads[0]->store, ENGINE_REACH_CACHE);
    struct mvcc_reader *reader = mvcc_reader_create(&view.base);
    while (self->run_count < self->count && job->result_size < ROWS_SIZE_MAX) {
        struct participant_job *read = self->reads[self->run_count++];
        if (job_is_abandoned(&read->job)) { continue; }
        participant__allow_little(&view);
        read->walk.reader = reader;
        participant__walk(&read->walk);
        job->result_size += read->walk.rows.size;
    }
    mvcc_reader_destroy(reader);
}

static void prefetch(const void *memory, size_t size) {
    for (size_t offset = 0; offset < size; offset += CACHE_LINE_SIZE) {
        __builtin_prefetch((const char *)memory + offset);
    }
}

// The results are in another core's cache, and the executions have left this one's.
static void prefetch_after(const struct participant_batch *self, uint32_t index) {
    if (index + 2 < self->run_count) { prefetch(self->reads[index + 2], sizeof(*self->reads[0])); }
    if (index + 1 >= self->run_count) { return; }
    const struct participant_job *next = self->reads[index + 1];
    if (job_is_abandoned(&next->job)) { return; }
    prefetch(next->exec, sizeof(*next->exec));
    prefetch(next->walk.rows.data, min_u64(next->walk.rows.size, PREFETCH_ROWS_SIZE));
}

// Answering one read may abandon later ones. If all are abandoned, the participant may be gone.
static void done(struct job *job) {
    struct participant_batch *self = (struct participant_batch *)(void *)job;
    for (uint32_t i = 0; i < self->count; i++) {
        struct participant_job *read = self->reads[i];
        prefetch_after(self, i);
        if (i >= self->run_count && !job_is_abandoned(&read->job)) {
            MARK("participant.batched_read_on_loop");
            read->walk.reader = participant__loop_reader(read->exec->participant);
            participant__walk(&read->walk);
        }
        read->job.done(&read->job);
    }
    mem_free(self);
}

static struct participant_batch *open_batch(struct participant *self) {
    if (self->batches == NULL || self->batches->prev->count == READS_MAX) {
        struct participant_batch *batch = mem_alloc(sizeof(*batch));
        batch->job.run = run;
        batch->job.done = done;
        batch->job.rank = JOB_CACHED;
        DL_APPEND(self->batches, batch);
    }
    return self->batches->prev;
}

static struct participant_batch *take_batch(struct participant *self) {
    struct participant_batch *batch = self->batches;
    DL_DELETE(self->batches, batch);
    return batch;
}

bool participant__batch_add(struct participant_exec *self, const struct participant_walk *walk) {
    if (self->participant->config.read_offload_min == 0 ||
        command_traits(walk->kind).subject != COMMAND_OF_KEYS || !participant__keep(self)) {
        return false;
    }
    struct participant_job *read = participant__job_create(self, walk, JOB_CACHED);
    struct participant_batch *batch = open_batch(self->participant);
    batch->reads[batch->count++] = read;
    return true;
}

void participant__batch_drop(struct participant *self) {
    while (self->batches != NULL) {
        done(&take_batch(self)->job);
    }
}

bool participant_wants_turn(const struct participant *self) {
    return self->batches != NULL;
}

// A handoff costs the loop as much as a few lookups, and adds latency. It pays for a small batch
// only while the loop is busy, as recent large batches show.
static bool should_offload(struct participant *self, uint32_t count) {
    const uint32_t min = self->config.read_offload_min;
    if (count >= min) {
        self->busy_batches = BUSY_BATCHES;
        return true;
    }
    if (self->busy_batches == 0) { return false; }
    self->busy_batches--;
    return count * 4 >= min;
}

void participant_turn(struct participant *self) {
    while (self->batches != NULL) {
        struct participant_batch *batch = take_batch(self);
        if (!should_offload(self, batch->count) ||
            jobs_submit(apply_jobs(self->config.apply), &batch->job) != STATUS_OK) {
            done(&batch->job);
        }
    }
}
