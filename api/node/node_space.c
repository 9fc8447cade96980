// SPDX-License-Identifier: Apache-2.0
// node_space.c - measures the free disk space, and keeps a ballast for each store.
//
// The ballasts are separate because the stores may be on different disks, and because a flush must
// not use the space that elections and reads need in the log.
#include "api/node/node_internal.h"
#include "controlplane/node/node_operations.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/obs/log.h"
#include "storage/engine/rocksdb_engine.h"
#include "txn/apply/apply_sweep.h"

#include <stdio.h>
#include <sys/statvfs.h>

enum {
    MEASURE_NS = 500000000,
    UPDATE_NS = 100000000,
    BALLAST_STEP = 8 << 20,
    BALLAST_RESERVE_MAX = 256 << 20,  // a larger reserve does not enlarge the ballasts
    LOG_PART = 8,                     // of the reserve
    DATA_PART = 2,
    ABORTS_PART = 8,  // of a ballast
    ERASURE_PART = 3,
};

static struct ballast *create_ballast(const struct node *self, const char *store) {
    char path[NODE_PATH_SIZE_MAX + 8];
    (void)snprintf(path, sizeof(path), "%s/%s", self->data_dir, store);
    return ballast_create(path);
}

void node__space_init(struct node *self) {
    self->space.log = create_ballast(self, "log");
    self->space.data = create_ballast(self, "data");
}

void node__space_deinit(struct node *self) {
    ballast_destroy(self->space.log);
    ballast_destroy(self->space.data);
}

bool node__make_space(struct node *self, enum status status) {
    return status == STATUS_NO_SPACE &&
           (ballast_release(self->space.log, 0) || ballast_release(self->space.data, 0));
}

// A ballast grows with its store, but not while the disk is full.
static uint64_t next_target(const struct ballast *ballast, uint64_t store_size, uint64_t limit) {
    const struct ballast_status status = ballast_status(ballast);
    const uint64_t steps = 1 + (status.is_short ? 0 : store_size / BALLAST_STEP);
    return min_u64(max_u64(steps * BALLAST_STEP, max_u64(status.target, status.size)), limit);
}

static void fill_run(struct worker_job *job) {
    const struct node_disks *space = (struct node_disks *)job;
    ballast_fill(space->log, space->log_target);
    ballast_fill(space->data, space->data_target);
}

static void fill_done(struct worker_job *job) {
    ((struct node_disks *)job)->filling = false;
}

static void fill_ballasts(struct node *self, uint64_t log_size, uint64_t data_size) {
    struct node_disks *space = &self->space;
    if (space->filling) { return; }
    const uint64_t reserve = min_u64(self->options.disk_reserve_size, BALLAST_RESERVE_MAX);
    space->log_target = next_target(space->log, log_size, reserve / LOG_PART);
    space->data_target = next_target(space->data, data_size, reserve / DATA_PART);
    space->job = (struct worker_job){.run = fill_run, .done = fill_done};
    space->filling = true;
    const enum status st = worker_submit(self->segments.preparer, &space->job, self->loop);
    ASSERT(st == STATUS_OK);  // one job of each kind at a time
}

// Every table of a store stays open: without a descriptor for the next one the node stops, and does
// not start again.
static void watch_files(struct node *self, uint64_t files, uint64_t files_max) {
    const bool many = files > files_max / 2;
    if (many && !self->many_files) {
        LOG_WARN("node.files.many", LOG_U64("files", files), LOG_U64("may_be_open", files_max),
                 LOG_STR("what_to_do", "raise the open file limit (LimitNOFILE, ulimit -n)"));
    }
    self->many_files = many;
}

// Returns 100 for a file system that does not report its size.
static uint32_t free_percent(const struct node *self, const char *store) {
    char path[NODE_PATH_SIZE_MAX + 8];
    struct statvfs fs;
    (void)snprintf(path, sizeof(path), "%s/%s", self->data_dir, store);
    if (statvfs(path, &fs) != 0) { return 100; }
    const uint64_t usable = fs.f_blocks - fs.f_bfree + fs.f_bavail;  // as df counts
    return usable > 0 ? (uint32_t)(fs.f_bavail * 100 / usable) : 100;
}

static void measure(struct node *self) {
    struct engine_pressure log;
    struct engine_pressure data;
    engine_pressure(self->log_engine, &log);
    engine_pressure(self->data_engine, &data);
    self->space.log_free_size = log.disk_free_size;
    self->space.data_free_size = data.disk_free_size;
    self->space.data_size = data.files_size;
    self->space.unflushed_size = data.memtable_size;
    watch_files(self, log.files + data.files, data.files_max);
    node_core_set_free_percent(
        self->core, (uint32_t)min_u64(free_percent(self, "log"), free_percent(self, "data")));
    // Twice the memtables, because they grow between two measurements.
    fill_ballasts(self, log.files_size, data.files_size + 2 * data.memtable_size);
}

static bool is_draining(struct ballast_status ballast) {
    return ballast.is_short && ballast.size < ballast.target - ballast.target / ABORTS_PART;
}

// Tombstones free nothing at first, and must leave space for the flushes that do.
static bool data_ballast_is_low(const struct node_disks *space) {
    const struct ballast_status data = ballast_status(space->data);
    const uint64_t available = data.size + (data.is_short ? 0 : space->data_free_size);
    return available < data.target / ERASURE_PART + space->unflushed_size;
}

void node__space_turn(struct node *self, uint64_t now_ns) {
    struct node_disks *space = &self->space;
    const struct ballast_status log = ballast_status(space->log);
    const bool is_short = log.is_short || ballast_status(space->data).is_short;
    if (self->stopping || (now_ns < space->update_ns && is_short == space->was_short)) { return; }
    space->update_ns = now_ns + UPDATE_NS;
    space->was_short = is_short;
    if (now_ns >= space->measure_ns) {
        space->measure_ns = now_ns + MEASURE_NS;
        measure(self);
    }
    const uint64_t reserve = self->options.disk_reserve_size;
    const uint64_t free_size = is_short ? 0 : min_u64(space->log_free_size, space->data_free_size);
    seglog_set_space(self->segments.log, max_u64(log.is_short ? 0 : space->log_free_size, log.size),
                     reserve);
    replica_table_set_spare(node_core_table(self->core), free_size - min_u64(free_size, reserve));
    const bool log_is_critical = log.is_short && log.size < log.target / 2;
    const struct node_room_report report = {
        .node = self->self.id,
        .free_size = free_size,
        .reserve_size = reserve,
        .log_is_critical = log_is_critical,
        .log_is_blocked = self->log_job.blocked,
        .ballast_is_low = log_is_critical || data_ballast_is_low(space),
    };
    node_room_update(self->core, &report);
    participant_limit_aborts(node_core_participant(self->core),
                             is_draining(log) || is_draining(ballast_status(space->data)));
    self->room = replica_table_room(node_core_table(self->core));
    rocksdb_engine_set_full(self->data_store, self->room != REPLICA_ROOM_ENOUGH);
    apply_sweep_set_full(node_core_apply(self->core), self->room != REPLICA_ROOM_ENOUGH);
}
