// SPDX-License-Identifier: Apache-2.0
#include "api/cli/base/parallel.h"

#include <pthread.h>
#include <stdatomic.h>

enum { EXTRA_THREADS_MAX = 63 };

struct job {
    void (*work)(void *ctx, size_t index);
    void *ctx;
    size_t count;
    atomic_size_t next;
};

static void *run(void *job) {
    struct job *self = job;
    for (size_t i = self->next++; i < self->count; i = self->next++) {
        self->work(self->ctx, i);
    }
    return NULL;
}

void parallel_for(size_t count, void (*work)(void *ctx, size_t index), void *ctx) {
    struct job job = {.work = work, .ctx = ctx, .count = count};
    pthread_t threads[EXTRA_THREADS_MAX];
    size_t started = 0;
    while (started + 1 < count && started < EXTRA_THREADS_MAX &&
           pthread_create(&threads[started], NULL, run, &job) == 0) {
        started++;
    }
    (void)run(&job);
    for (size_t i = 0; i < started; i++) {
        (void)pthread_join(threads[i], NULL);
    }
}
