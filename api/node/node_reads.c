// SPDX-License-Identifier: Apache-2.0
// The threads that read the store beside the shard loop, and their figures.
#include "api/node/node_internal.h"
#include "dataplane/obs/metrics.h"

enum { DEFAULT_THREADS = 4, DEFAULT_WAITING_MAX = 4096 };
// For the miss cache's eight lookups and three scans, four log reads, four prefetches for watches
// and at least one deferred entry.
enum { URGENT_THREADS = 20 };

// A long scan bypasses the cache, so its blocks say nothing about the size that the cache needs.
static void run(void *ctx, struct job *job) {
    struct node *self = ctx;
    rocksdb_engine_count_blocks(job->rank != JOB_LONG && job->rank != JOB_URGENT);
    const struct rocksdb_engine_blocks before = rocksdb_engine_blocks();
    job->run(job);
    const struct rocksdb_engine_blocks after = rocksdb_engine_blocks();
    atomic_fetch_add(&self->reads.cached, after.cached - before.cached);
    atomic_fetch_add(&self->reads.read, after.read - before.read);
}

enum status node__reads_open(struct node *self, struct err *err) {
    const struct node_options *options = &self->options;
    const uint32_t threads = options->read_threads != 0 ? options->read_threads : DEFAULT_THREADS;
    const struct pool_config config = {
        .loop = self->loop,
        .threads = {[JOB_SHORT] = threads,
                    [JOB_CHUNK] = threads,
                    [JOB_LONG] = (threads + 1) / 2,
                    [JOB_CACHED] = options->cache_threads,
                    [JOB_URGENT] = URGENT_THREADS},
        .waiting_max =
            options->read_waiting_max != 0 ? options->read_waiting_max : DEFAULT_WAITING_MAX,
        .run = run,
        .ctx = self,
    };
    return pool_create(&config, &self->reads.pool, err);
}

const struct jobs *node_jobs(struct node *self) {
    return pool_jobs(self->reads.pool);
}

void node__reads_measure(struct node *self) {
    static const char *const names[] = {[JOB_SHORT] = "short",
                                        [JOB_CHUNK] = "chunk",
                                        [JOB_LONG] = "long",
                                        [JOB_CACHED] = "cached",
                                        [JOB_URGENT] = "urgent"};
    for (int rank = 0; rank < JOB_RANK_COUNT; rank++) {
        const struct pool_stats stats = pool_stats(self->reads.pool, (enum job_rank)rank);
        metrics_set(METRIC_read_jobs_total, names[rank], (int64_t)stats.jobs);
        metrics_set(METRIC_read_refused_total, names[rank], (int64_t)stats.refused);
        metrics_set(METRIC_read_waiting_jobs, names[rank], stats.waiting);
    }
}
