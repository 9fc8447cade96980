// SPDX-License-Identifier: Apache-2.0
// Design: a mutex, a semaphore and a list for each rank. Jobs that have run gather in one more
// list, and a bell has the loop take them all.
//
// Long jobs have threads of their own because a thread without privileges cannot raise its priority
// again. The loop must not wait for a lock that such a thread holds while it is off the processor,
// so the lock of a rank covers a few pointers, and the list of finished jobs has none. For the same
// reason the bell is not the loop's own: libuv spins until the thread that rings it has left the
// call, and the loop has just taken that thread's processor. Nor is a condition used: with several
// waiters, glibc's signal waits until those that it woke earlier have run.
#include "dataplane/loop/pool.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/fair_pool.h"
#include "dataplane/base/mem.h"
#include "dataplane/loop/thread.h"

#include <uv.h>

#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

// Threads start no job while the loop has this many bytes of their results to pick up.
enum { RESULTS_SIZE_MAX = 4 << 20 };

struct pool_queue {
    pthread_mutex_t mu;  // a leaf; guards all of the queue, and `job` of its threads
    sem_t work;          // posted once for each job, and for each thread at the end
    struct job *first;
    struct job *last;
    struct pool_stats stats;
    struct fair_pool waiting;
    size_t results_size;
    pthread_cond_t drained;  // results_size has fallen, or the pool stops
    bool stopping;
};

struct pool_thread {
    struct pool *pool;
    enum job_rank rank;
    pthread_t thread;
    struct job *job;  // that it runs
};

struct pool {
    int bell;  // an eventfd, written by the thread that makes `finished` non-empty
    uv_poll_t ear;
    bool listens;
    struct pool_config config;
    struct jobs port;
    struct pool_queue queues[JOB_RANK_COUNT];
    _Atomic(struct job *) finished;  // the newest first
    struct pool_thread *threads;
    uint32_t thread_count;
    bool stopped;
};

// The calls that are checked fail only when used wrongly here: each failure is a bug.
static void check(int rc) {
    ASSERT(rc == 0);
}

static void call_done(struct pool *self, struct job *job) {
    while (job != NULL) {
        struct job *next = job->next;  // read first: done may free the job, or submit it again
        if (job->result_size > 0) {
            struct pool_queue *queue = &self->queues[job->rank];
            check(pthread_mutex_lock(&queue->mu));
            queue->results_size -= job->result_size;
            check(pthread_cond_broadcast(&queue->drained));
            check(pthread_mutex_unlock(&queue->mu));
        }
        job->done(job);
        job = next;
    }
}

// The bell is cleared before the list is taken, so a job that comes later rings it again.
static void deliver(uv_poll_t *ear, int status, int events) {
    struct pool *self = ear->data;
    eventfd_t rings = 0;
    (void)status;
    (void)events;
    (void)eventfd_read(self->bell, &rings);
    loop_note_work(self->config.loop);
    struct job *oldest = NULL;
    for (struct job *job = atomic_exchange(&self->finished, NULL); job != NULL;) {
        struct job *next = job->next;
        job->next = oldest;
        oldest = job;
        job = next;
    }
    call_done(self, oldest);
}

static void finish(struct pool *self, struct job *job) {
    struct job *before = atomic_load(&self->finished);
    do {
        job->next = before;
    } while (!atomic_compare_exchange_weak(&self->finished, &before, job));
    if (before == NULL) { check(eventfd_write(self->bell, 1)); }
}

// Waits for a job; NULL when the pool stops.
static struct job *take(struct pool_thread *self, struct pool_queue *queue) {
    while (sem_wait(&queue->work) != 0) {
        ASSERT(errno == EINTR);
    }
    check(pthread_mutex_lock(&queue->mu));
    while (queue->results_size >= RESULTS_SIZE_MAX && !queue->stopping) {
        check(pthread_cond_wait(&queue->drained, &queue->mu));
    }
    struct job *job = queue->stopping ? NULL : queue->first;
    if (job != NULL) {
        queue->first = job->next;
        queue->stats.waiting--;
        fair_pool_release(&queue->waiting, job->owner, 1);
        queue->stats.jobs++;
    }
    self->job = job;
    check(pthread_mutex_unlock(&queue->mu));
    return job;
}

static void *thread_main(void *arg) {
    struct pool_thread *self = arg;
    const struct pool_config *config = &self->pool->config;
    struct pool_queue *queue = &self->pool->queues[self->rank];
    static const char *const names[] = {[JOB_SHORT] = "reader",
                                        [JOB_CHUNK] = "chunk-reader",
                                        [JOB_LONG] = "walker",
                                        [JOB_CACHED] = "cache-reader",
                                        [JOB_URGENT] = "shard-walker"};
    (void)pthread_setname_np(pthread_self(), names[self->rank]);
    // A reader sleeps for each block. If it could not preempt, it would wait out a slice each time.
    if (self->rank == JOB_CACHED || self->rank == JOB_URGENT) {
        thread_never_preempts();
    } else if (self->rank != JOB_SHORT) {
        thread_stands_back(self->rank == JOB_LONG ? THREAD_A_TENTH : THREAD_A_QUARTER);
    }
    for (struct job *job = NULL; (job = take(self, queue)) != NULL;) {
        if (!job_is_abandoned(job)) {
            config->run != NULL ? config->run(config->ctx, job) : job->run(job);
        }
        check(pthread_mutex_lock(&queue->mu));
        self->job = NULL;
        queue->results_size += job->result_size;
        check(pthread_mutex_unlock(&queue->mu));
        finish(self->pool, job);
    }
    return NULL;
}

static enum status submit(void *ctx, struct job *job) {
    struct pool *self = ctx;
    ASSERT(self->config.threads[job->rank] > 0);
    struct pool_queue *queue = &self->queues[job->rank];
    check(pthread_mutex_lock(&queue->mu));
    const bool full = !fair_pool_take(&queue->waiting, job->owner, 1);
    if (full) {
        queue->stats.refused++;
    } else {
        job->next = NULL;
        job->result_size = 0;
        *(queue->first == NULL ? &queue->first : &queue->last->next) = job;
        queue->last = job;
        queue->stats.waiting++;
    }
    check(pthread_mutex_unlock(&queue->mu));
    if (full) { return STATUS_OVERLOADED; }
    check(sem_post(&queue->work));
    return STATUS_OK;
}

static int start_threads(struct pool *self, enum job_rank rank) {
    for (uint32_t i = 0; i < self->config.threads[rank]; i++) {
        struct pool_thread *thread = &self->threads[self->thread_count];
        *thread = (struct pool_thread){.pool = self, .rank = rank};
        const int rc = pthread_create(&thread->thread, NULL, thread_main, thread);
        if (rc != 0) { return rc; }
        self->thread_count++;
    }
    return 0;
}

enum status pool_create(const struct pool_config *config, struct pool **out, struct err *err) {
    ASSERT(config->loop != NULL && config->waiting_max > 0);
    struct pool *self = mem_alloc(sizeof(*self));
    self->config = *config;
    self->port = (struct jobs){self, submit};
    uint32_t count = 0;
    for (int rank = 0; rank < JOB_RANK_COUNT; rank++) {
        ASSERT(config->threads[rank] <= POOL_THREADS_MAX);
        count += config->threads[rank];
        check(pthread_mutex_init(&self->queues[rank].mu, NULL));
        self->queues[rank].waiting.capacity = config->waiting_max;
        check(pthread_cond_init(&self->queues[rank].drained, NULL));
        check(sem_init(&self->queues[rank].work, 0, 0));
    }
    self->threads = mem_alloc_array(count, sizeof(self->threads[0]));
    self->bell = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    int rc = self->bell < 0 ? errno : 0;
    for (int rank = 0; rc == 0 && rank < JOB_RANK_COUNT; rank++) {
        rc = start_threads(self, (enum job_rank)rank);
    }
    if (rc == 0) { rc = -uv_poll_init(loop_uv(config->loop), &self->ear, self->bell); }
    if (rc != 0) {
        pool_stop(self);
        pool_destroy(self);
        return err_set(err, STATUS_IO, "cannot start the read threads (read.threads): %s",
                       strerror(rc));
    }
    self->ear.data = self;
    self->listens = true;
    check(uv_poll_start(&self->ear, UV_READABLE, deliver));
    *out = self;
    return STATUS_OK;
}

const struct jobs *pool_jobs(struct pool *self) {
    return &self->port;
}

void pool_stop(struct pool *self) {
    ASSERT(!self->stopped);
    self->stopped = true;
    if (self->listens) { uv_close((uv_handle_t *)&self->ear, NULL); }
    for (uint32_t i = 0; i < self->thread_count; i++) {
        struct pool_thread *thread = &self->threads[i];
        struct pool_queue *queue = &self->queues[thread->rank];
        check(pthread_mutex_lock(&queue->mu));
        queue->stopping = true;
        check(pthread_cond_broadcast(&queue->drained));
        if (thread->job != NULL) { job_abandon(thread->job); }
        check(pthread_mutex_unlock(&queue->mu));
        check(sem_post(&queue->work));
    }
    for (uint32_t i = 0; i < self->thread_count; i++) {
        check(pthread_join(self->threads[i].thread, NULL));
    }
}

void pool_destroy(struct pool *self) {
    if (self == NULL) { return; }
    ASSERT(self->stopped);
    call_done(self, atomic_load(&self->finished));
    for (int rank = 0; rank < JOB_RANK_COUNT; rank++) {
        call_done(self, self->queues[rank].first);
        fair_pool_deinit(&self->queues[rank].waiting);
        check(pthread_cond_destroy(&self->queues[rank].drained));
        check(sem_destroy(&self->queues[rank].work));
        check(pthread_mutex_destroy(&self->queues[rank].mu));
    }
    if (self->bell >= 0) { (void)close(self->bell); }
    mem_free(self->threads);
    mem_free(self);
}

struct pool_stats pool_stats(struct pool *self, enum job_rank rank) {
    struct pool_queue *queue = &self->queues[rank];
    check(pthread_mutex_lock(&queue->mu));
    const struct pool_stats stats = queue->stats;
    check(pthread_mutex_unlock(&queue->mu));
    return stats;
}
