// SPDX-License-Identifier: Apache-2.0
// Where a walk runs: on the loop while that costs little, otherwise in a job.
//
//   on the loop, cache alone --not cached--> short job --allowance spent--> long job
//               '-------------------allowance spent--------------------------^
//
// Each stage starts over, which wastes one allowance at most. Only short jobs fill the cache, so a
// page that begins where a long job has ended is a long job at once. Keys are never a long job: a
// request bounds them. Their first stage may run in a batch instead (participant_batch.c).
//
// A job has copies of all that it reads but the store. An execution that ends before its job just
// abandons it, so cancelling, removing a replica and stopping never wait for a thread.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "storage/mvcc/mvcc_skip.h"
#include "txn/participant/participant_internal.h"

#include <string.h>

#define CHORES_NS UINT64_C(100000000)

enum { SHORT_STEPS = 512, SHORT_BYTES = 128 << 10, QUEUED_ROWS_SIZE_MAX = 4096 };

void participant__allow_little(struct engine_view *view) {
    view->steps = SHORT_STEPS;
    view->bytes = SHORT_BYTES;
    view->spent = false;
}

// --- Off the loop ---

// The cursors are made now: they show all that was applied when the snapshot was picked.
static void run(struct job *job) {
    struct participant_job *self = (struct participant_job *)(void *)job;
    const bool is_long = job->rank == JOB_LONG;
    struct engine_view view;
    engine_view_init(&view, self->store, is_long ? ENGINE_REACH_BULK : ENGINE_REACH_DISK);
    view.stop = &job->abandoned;
    if (!is_long && command_traits(self->walk.kind).subject != COMMAND_OF_KEYS) {
        participant__allow_little(&view);
        view.counts_skips = true;
    }
    self->walk.reader = mvcc_reader_create_bounded(&view.base);
    mvcc_reader_use_spans(self->walk.reader, self->store);
    participant__walk(&self->walk);
    mvcc_reader_destroy(self->walk.reader);
    job->result_size = self->walk.rows.size;
}

// --- On the loop ---

static void job_free(struct participant_job *self) {
    buf_deinit(&self->walk.rows);
    bytes_unref(self->walk.range.start);
    bytes_unref(self->walk.range.end);
    mem_free(self);
}

static void detach(struct participant_job *self) {
    self->exec->job = NULL;
    *self->link = self->next;
    if (self->next != NULL) { self->next->link = self->link; }
}

static void refuse_overloaded(struct command_response *out) {
    MARK("participant.jobs_overloaded");
    participant__refuse(out, STATUS_OVERLOADED,
                        "too many reads are waiting for this node's disk (read.waiting_max)");
}

static bool submit(struct participant_job *self) {
    struct participant_exec *exec = self->exec;
    // The last stage may have left large rows, and thousands of jobs can wait.
    if (self->walk.rows.capacity > QUEUED_ROWS_SIZE_MAX) {
        participant_recycle(exec->participant, &self->walk.rows);
        buf_init(&self->walk.rows, COMMAND_PAYLOAD_SIZE_MAX);
    }
    if (jobs_submit(apply_jobs(exec->participant->config.apply), &self->job) != STATUS_OK) {
        return false;
    }
    story_turn(exec->story, participant__now(exec->participant), COMMAND_WAIT_DISK);
    return true;
}

static void done(struct job *job) {
    struct participant_job *self = (struct participant_job *)(void *)job;
    if (job_is_abandoned(job)) {
        job_free(self);
        return;
    }
    struct participant_exec *exec = self->exec;
    const bool unfinished = self->walk.status == STATUS_NOT_CACHED;
    if (unfinished) {
        ASSERT(job->rank != JOB_LONG);
        job->rank = job->rank == JOB_CACHED ? JOB_SHORT : JOB_LONG;
        if (submit(self)) { return; }
    }
    detach(self);
    if (job->rank == JOB_LONG && self->walk.resume != 0) {
        exec->participant->resumes[self->walk.resume % PARTICIPANT_RESUMES] = self->walk.resume;
    }
    if (job->rank != JOB_CACHED) {
        story_turn(exec->story, participant__now(exec->participant), COMMAND_WAIT_NODE);
    }
    struct command_response response = {0};
    if (unfinished) { refuse_overloaded(&response); }
    const bool ended = unfinished || participant__read_returned(exec, &self->walk, &response);
    job_free(self);
    if (ended) { participant__exec_answer(exec, &response); }
}

bool participant__continues_long_scan(struct participant_exec *self) {
    struct command_scan scan;
    if (command_traits(self->kind).subject != COMMAND_OF_RANGE ||
        command_scan_decode(self->payload, &scan) != STATUS_OK) {
        return false;
    }
    const uint64_t place = participant__place(scan.reverse ? scan.end : scan.start);
    uint64_t *noted = &self->participant->resumes[place % PARTICIPANT_RESUMES];
    if (*noted != place) { return false; }
    *noted = 0;
    return true;
}

bool participant__has_many_keys(const struct participant_exec *self) {
    struct command_read_reader reader;
    return command_traits(self->kind).subject == COMMAND_OF_KEYS &&
           apply_jobs(self->participant->config.apply) != NULL &&
           command_read_open(&reader, self->payload) == STATUS_OK && reader.key_count > SHORT_STEPS;
}

struct participant_job *participant__job_create(struct participant_exec *exec,
                                                const struct participant_walk *walk,
                                                enum job_rank rank) {
    struct participant *participant = exec->participant;
    struct apply *apply = participant->config.apply;
    struct participant_job *job = mem_alloc(sizeof(*job) + walk->payload.size);
    job->job.run = run;
    job->job.done = done;
    job->job.rank = rank;
    job->job.owner = exec->owner;
    job->exec = exec;
    job->store = apply_store(apply);
    memcpy(job->payload, walk->payload.data, walk->payload.size);
    job->walk = *walk;
    job->walk.payload.data = job->payload;
    job->walk.range.start = bytes_ref(walk->range.start);
    job->walk.range.end = bytes_ref(walk->range.end);
    exec->job = job;
    exec->life = apply_life(apply, exec->shard);
    job->next = participant->jobs;
    job->link = &participant->jobs;
    if (job->next != NULL) { job->next->link = &job->next; }
    participant->jobs = job;
    return job;
}

bool participant__job_start(struct participant_exec *self, const struct participant_walk *walk,
                            bool is_long, struct command_response *out) {
    const enum job_rank rank =
        is_long && command_traits(walk->kind).subject != COMMAND_OF_KEYS ? JOB_LONG : JOB_SHORT;
    struct participant_job *job = participant__job_create(self, walk, rank);
    if (!participant__keep(self) || !submit(job)) {
        detach(job);
        job_free(job);
        refuse_overloaded(out);
        return true;
    }
    MARK("participant.job");
    return false;
}

void participant__job_end(struct participant_exec *self) {
    struct participant_job *job = self->job;
    if (job == NULL) { return; }
    MARK("participant.job_abandoned");
    detach(job);
    job_abandon(&job->job);
}

struct mvcc_reader *participant__loop_reader(struct participant *self) {
    if (apply_jobs(self->config.apply) == NULL) { return apply_reader(self->config.apply); }
    struct engine *store = apply_store(self->config.apply);
    if (self->cache_reader == NULL) {
        engine_view_init(&self->cache, store, ENGINE_REACH_CACHE);
        self->cache_reader = mvcc_reader_create(&self->cache.base);
        mvcc_reader_use_spans(self->cache_reader, store);
    }
    participant__allow_little(&self->cache);
    mvcc_reader_refresh(self->cache_reader);
    return self->cache_reader;
}

void participant__loop_reader_end(struct participant *self) {
    mvcc_reader_destroy(self->cache_reader);
    self->cache_reader = NULL;
}

void participant__jobs_on_time(struct participant *self, uint64_t now_ns) {
    if (now_ns < self->chores_due_ns) { return; }
    self->chores_due_ns = now_ns + CHORES_NS;
    // Its cursors would keep compacted files, and look for their blocks, which no job brings.
    participant__loop_reader_end(self);
    // The router ends the calls of this node. Answering a served request ends no other job.
    for (struct participant_job *job = self->jobs, *next = NULL; job != NULL; job = next) {
        next = job->next;
        struct participant_exec *exec = job->exec;
        if (exec->lasting || now_ns < exec->deadline_ns) { continue; }
        participant__job_end(exec);
        struct command_response response = {0};
        participant__refuse(&response, STATUS_UNAVAILABLE, "timed out reading from the store");
        participant__exec_answer(exec, &response);
    }
}
