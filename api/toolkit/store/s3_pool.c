// SPDX-License-Identifier: Apache-2.0
// Threads rather than libcurl's multi interface: transfers must advance while the caller waits for
// the cluster, and hashing an upload takes as long as sending it.
#include "api/toolkit/store/s3_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

struct worker {
    struct s3_pool *pool;
    struct s3_client *client;
    pthread_t thread;
};

struct s3_pool {
    struct s3_config *config;
    struct worker workers[S3_POOL_THREADS];
    size_t worker_count;
    pthread_mutex_t mutex;  // guards the rest, and each transfer's `done` and `next`
    pthread_cond_t queued;
    pthread_cond_t finished;
    struct s3_transfer *first;
    struct s3_transfer *last;
    size_t unfinished;
    bool stopping;
};

struct s3_pool *s3_pool_create(struct s3_config *config) {
    struct s3_pool *self = mem_alloc(sizeof(*self));
    *self = (struct s3_pool){.config = config,
                             .mutex = PTHREAD_MUTEX_INITIALIZER,
                             .queued = PTHREAD_COND_INITIALIZER,
                             .finished = PTHREAD_COND_INITIALIZER};
    return self;
}

void s3_pool_destroy(struct s3_pool *self) {
    (void)pthread_mutex_lock(&self->mutex);
    ASSERT(self->unfinished == 0);
    self->stopping = true;
    (void)pthread_cond_broadcast(&self->queued);
    (void)pthread_mutex_unlock(&self->mutex);
    for (size_t i = 0; i < self->worker_count; i++) {
        (void)pthread_join(self->workers[i].thread, NULL);
        s3_client_destroy(self->workers[i].client);
    }
    mem_free(self);
}

static void *work(void *ctx) {
    struct worker *worker = ctx;
    struct s3_pool *self = worker->pool;
    (void)pthread_mutex_lock(&self->mutex);
    while (!self->stopping) {
        struct s3_transfer *it = self->first;
        if (it == NULL) {
            (void)pthread_cond_wait(&self->queued, &self->mutex);
            continue;
        }
        self->first = it->next;
        (void)pthread_mutex_unlock(&self->mutex);
        it->err.status = s3_client_call(worker->client, &it->request, &it->response, &it->err);
        (void)pthread_mutex_lock(&self->mutex);
        it->done = true;
        self->unfinished--;
        (void)pthread_cond_signal(&self->finished);
    }
    (void)pthread_mutex_unlock(&self->mutex);
    return NULL;
}

// Under a limit on threads, the pool works with those that it has.
static void add_worker(struct s3_pool *self) {
    struct worker *worker = &self->workers[self->worker_count];
    *worker = (struct worker){.pool = self, .client = s3_client_create(self->config)};
    if (pthread_create(&worker->thread, NULL, work, worker) == 0) {
        self->worker_count++;
        return;
    }
    s3_client_destroy(worker->client);
    if (self->worker_count == 0) { FATAL("cannot start a thread"); }
}

void s3_pool_start(struct s3_pool *self, struct s3_transfer *transfer) {
    transfer->request.cancelled = &transfer->cancelled;
    transfer->done = false;
    transfer->next = NULL;
    (void)pthread_mutex_lock(&self->mutex);
    *(self->first == NULL ? &self->first : &self->last->next) = transfer;
    self->last = transfer;
    const bool all_busy = ++self->unfinished > self->worker_count;
    (void)pthread_cond_signal(&self->queued);
    (void)pthread_mutex_unlock(&self->mutex);
    if (all_busy && self->worker_count < S3_POOL_THREADS) { add_worker(self); }
}

bool s3_pool_is_done(struct s3_pool *self, const struct s3_transfer *transfer) {
    (void)pthread_mutex_lock(&self->mutex);
    const bool done = transfer->done;
    (void)pthread_mutex_unlock(&self->mutex);
    return done;
}

void s3_pool_wait(struct s3_pool *self, const struct s3_transfer *transfer) {
    (void)pthread_mutex_lock(&self->mutex);
    while (!transfer->done) {
        (void)pthread_cond_wait(&self->finished, &self->mutex);
    }
    (void)pthread_mutex_unlock(&self->mutex);
}
