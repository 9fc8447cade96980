// SPDX-License-Identifier: Apache-2.0
// Tasks wait in queues of their own, so that many watchers cannot crowd out the node's other jobs.
// A long scan rejoins its queue after each slice, so scans take turns.
#include "dataplane/base/assert.h"
#include "txn/changes/changes_internal.h"

enum { RETRY_NS = 10000000, INLINE_PAUSE_NS = 250000, DEBT_MAX = 1000 };

// Short tasks get half of the default chunk readers.
static const uint32_t SUBMITTED_MAX[CHANGES_QUEUE_COUNT] = {2, 4, CHANGES_PREFETCHES, 2};
static const enum job_rank RANKS[CHANGES_QUEUE_COUNT] = {JOB_CHUNK, JOB_LONG, JOB_URGENT, JOB_LONG};

static void schedule(struct changes *self) {
    const struct changes_config *config = &self->config;
    timer_by(config->timers, &self->task_timer,
             apply_jobs(config->apply) != NULL ? TIMER_AT_ONCE
                                               : env_now(config->env) + INLINE_PAUSE_NS);
}

static void vacate(struct changes_task *task) {
    task->changes->submitted[task->queue]--;
    task->busy = task->submitted = false;
    schedule(task->changes);
}

static void on_done(struct job *job) {
    struct changes_task *task = (struct changes_task *)job;
    if (job_is_abandoned(job)) {
        task->destroy(task);
        return;
    }
    vacate(task);
    task->finish(task);
}

void changes__task_start(struct changes_task *task, enum changes_queue queue) {
    ASSERT(!task->busy);
    task->busy = true;
    task->queue = queue;
    task->job.rank = RANKS[queue];
    task->job.done = on_done;
    DL_APPEND(task->changes->queues[queue], task);
    schedule(task->changes);
}

void changes__task_charge(struct changes_task *task, size_t size) {
    struct changes *self = task->changes;
    self->tasks_size += size - task->size;
    self->charged_count += (uint32_t)(size > 0) - (uint32_t)(task->size > 0);
    task->size = size;
}

static void dequeue(struct changes_task *task) {
    DL_DELETE(task->changes->queues[task->queue], task);
}

void changes__task_release(struct changes_task *task) {
    if (task == NULL) { return; }
    changes__task_charge(task, 0);
    if (task->submitted) {
        vacate(task);
        job_abandon(&task->job);
        return;
    }
    if (task->busy) { dequeue(task); }
    task->destroy(task);
}

static bool accepts_writes(struct apply *apply) {
    struct engine *store = apply_store(apply);
    return !apply_disk_is_full(apply) && !engine_buffer_is_full(store) &&
           engine_debt(store) < DEBT_MAX;
}

// Without jobs, the loop runs one task of each queue at a time.
void changes__tasks_run(void *changes) {
    struct changes *self = changes;
    const struct changes_config *config = &self->config;
    const struct jobs *jobs = apply_jobs(config->apply);
    for (int i = 0; i < CHANGES_QUEUE_COUNT; i++) {
        while (self->queues[i] != NULL && self->submitted[i] < SUBMITTED_MAX[i]) {
            struct changes_task *task = self->queues[i];
            if ((i == CHANGES_WRITING && !accepts_writes(config->apply)) ||
                (jobs != NULL && jobs_submit(jobs, &task->job) != STATUS_OK)) {
                timer_by(config->timers, &self->task_timer, env_now(config->env) + RETRY_NS);
                break;
            }
            dequeue(task);
            task->submitted = true;
            self->submitted[i]++;
            if (jobs != NULL) { continue; }
            task->job.run(&task->job);
            on_done(&task->job);
            break;
        }
    }
}
