// SPDX-License-Identifier: Apache-2.0
// node_buffer.c - sizes the write buffer of `data`, and runs the thread that empties it.
#include "api/node/node_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/loop/clock.h"
#include "dataplane/loop/thread.h"
#include "storage/engine/write_buffer.h"

// A table that does not fill up is written at the first turn after this time.
#define TABLE_AGE_NS UINT64_C(200000000)

enum { TABLES_PER_MEMTABLE = 16, TABLE_SIZE_MAX = 4 << 20 };

enum status node__buffer_open(struct node *self, uint64_t memtable_size, struct err *err) {
    const uint64_t table_size = min_u64(memtable_size / TABLES_PER_MEMTABLE, TABLE_SIZE_MAX);
    self->data_engine = write_buffer_create(self->data_store, table_size);
    self->buffer_job.node = self;
    self->buffer_job.memtable_size = memtable_size;
    const struct worker_config config = {.name = "storewriter", .jobs_max = 1};
    return worker_create(&config, &self->store_writer, err);
}

uint64_t node__buffer_percent(struct node *self) {
    return write_buffer_size(self->data_engine) * 100 / self->buffer_job.memtable_size;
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
    const enum write_buffer_state state = write_buffer_state(self->data_engine);
    if (state == WRITE_BUFFER_EMPTY) { return; }
    const uint64_t now_ns = loop_monotonic_ns();
    if (state == WRITE_BUFFER_FILLING && now_ns < job->due_ns) { return; }
    job->due_ns = now_ns + TABLE_AGE_NS;
    job->job = (struct worker_job){.run = run, .done = done};
    job->running = true;
    const enum status st = worker_submit(self->store_writer, &job->job, self->loop);
    ASSERT(st == STATUS_OK);  // one job at a time
}
