// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/parallel.h"

#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/runner.h"

#include <pthread.h>
#include <stdatomic.h>

enum { EXTRA_THREADS_MAX = 63 };

struct job {
    void (*work)(void *ctx, size_t index);
    void *ctx;
    size_t count;
    atomic_size_t next;
};

struct worker {
    struct job *job;
    pthread_t thread;
    struct arena arena;
};

static void run(struct job *self) {
    for (size_t i = self->next++; i < self->count; i = self->next++) {
        self->work(self->ctx, i);
    }
}

static void *run_worker(void *worker) {
    struct worker *self = worker;
    runner_monitor_thread(true);
    run(self->job);
    runner_monitor_thread(false);
    self->arena = arena_steal();
    return NULL;
}

void parallel_for(size_t count, void (*work)(void *ctx, size_t index), void *ctx) {
    struct job job = {.work = work, .ctx = ctx, .count = count};
    struct worker workers[EXTRA_THREADS_MAX];
    size_t started = 0;
    for (; started + 1 < count && started < EXTRA_THREADS_MAX; started++) {
        struct worker *it = &workers[started];
        it->job = &job;
        if (pthread_create(&it->thread, NULL, run_worker, it) != 0) { break; }
    }
    run(&job);
    for (size_t i = 0; i < started; i++) {
        (void)pthread_join(workers[i].thread, NULL);
        arena_adopt(workers[i].arena);
    }
}
