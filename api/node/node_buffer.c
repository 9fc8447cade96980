// SPDX-License-Identifier: Apache-2.0
// node_buffer.c - sizes the write buffer of `data`, and runs the thread that empties it.
#include "api/node/node_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/loop/clock.h"
#include "dataplane/loop/thread.h"
#include "storage/engine/write_buffer.h"

enum { TABLES_PER_MEMTABLE = 16, TABLE_SIZE_MAX = 4 << 20 };

enum status node__buffer_open(struct node *self, uint64_t memtable_size, struct err *err) {
    const uint64_t table_size = min_u64(memtable_size / TABLES_PER_MEMTABLE, TABLE_SIZE_MAX);
    self->data_engine = write_buffer_create(self->data_store, table_size);
    self->buffer_job.node = self;
    self->schedule = (struct node_schedule){.buffer = self->data_engine,
                                            .memtable_size = memtable_size,
                                            .log_size = NODE_FLUSH_LOG_SIZE,
                                            .period_ns = NODE_FLUSH_PERIOD_NS};
    const struct worker_config config = {.name = "storewriter", .jobs_max = 1};
    return worker_create(&config, &self->store_writer, err);
}

static void run(struct worker_job *job) {
    thread_stands_back(THREAD_A_HALF);
    rocksdb_engine_count_blocks(false);
    write_buffer_write_oldest(((struct node_buffer_job *)job)->node->data_engine);
}

static void done(struct worker_job *job) {
    ((struct node_buffer_job *)job)->running = false;
}

void node__buffer_turn(struct node *self) {
    struct node_buffer_job *job = &self->buffer_job;
    if (job->running || self->stopping) { return; }
    if (!node_schedule_take_table(&self->schedule, loop_monotonic_ns())) { return; }
    job->job = (struct worker_job){.run = run, .done = done};
    job->running = true;
    const enum status st = worker_submit(self->store_writer, &job->job, self->loop);
    ASSERT(st == STATUS_OK);  // one job at a time
}
