// SPDX-License-Identifier: Apache-2.0
// A stalled cluster is rarely silent: it still holds elections, renews timestamps and reports
// leaders to the catalog. None of that counts as progress.
#include "tests/sim/liveness.h"

#include "dataplane/base/minmax.h"
#include "tests/sim/world.h"

#define SECOND    UINT64_C(1000000000)
#define SAMPLE_NS (SECOND / 10)

static void observe(struct sim_liveness *self, uint64_t *highest, uint64_t value) {
    if (value <= *highest) { return; }
    *highest = value;
    self->progress_ns = self->sampled_ns;
}

static bool last_change_is_work(const struct sim_shard_record *record, bool under_load) {
    if (record->last_change == 0) { return false; }
    const struct log_entry *entry = &record->entries[record->last_change - 1];
    if (entry->kind != LOG_ENTRY_COMMAND) { return entry->kind != LOG_ENTRY_EMPTY; }
    return !under_load && !shard_id_equal(record->id, SHARD_CATALOG);
}

static uint64_t snapshot_bytes(const struct sim_node *node, struct shard_id shard) {
    const struct replica *replica =
        node->up ? replica_table_find(node_core_table(node->core), shard) : NULL;
    if (replica == NULL) { return 0; }
    struct replica_frontiers frontiers;
    replica_frontiers(replica, &frontiers);
    return frontiers.snapshot_in_bytes;
}

static void sample_shard(struct sim_world *world, uint32_t position) {
    struct sim_liveness *self = &world->liveness;
    struct sim_shard_progress *shard = &self->shards[position];
    const struct sim_shard_record *record = &world->checks.shards[position];
    // The backlog from before the wait is work, whatever its last entry is.
    if (shard->last_work == 0 || last_change_is_work(record, self->wait.under_load)) {
        shard->last_work = record->last_change;
    }
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        observe(self, &shard->applied[i], min_u64(record->walked[i], shard->last_work));
        if (record->walked[i] < record->count) {
            observe(self, &shard->snapshot_bytes[i], snapshot_bytes(&world->nodes[i], record->id));
        }
    }
}

static void sample(struct sim_world *world) {
    struct sim_liveness *self = &world->liveness;
    self->sampled_ns = world->now_ns;
    const struct sim_wait *wait = &self->wait;
    if (wait->progress != NULL) { observe(self, &self->progress, wait->progress(world)); }
    for (uint32_t i = 0; i < world->checks.shard_count; i++) {
        sample_shard(world, i);
    }
    const uint64_t timeout_ns =
        wait->pending_timeout_ns != NULL ? wait->pending_timeout_ns(world) : 0;
    if (world->now_ns - self->progress_ns <= timeout_ns) { self->excused_ns = world->now_ns; }
}

static bool is_stalled(const struct sim_world *world) {
    return world->now_ns - world->liveness.excused_ns >= SIM_STALL_S * SECOND;
}

static bool is_over(struct sim_world *world) {
    struct sim_liveness *self = &world->liveness;
    self->is_met = self->wait.condition(world);
    if (self->is_met) { return true; }
    if (world->now_ns - self->sampled_ns >= SAMPLE_NS) { sample(world); }
    return is_stalled(world);
}

bool sim_await_with(struct sim_world *world, struct sim_wait wait) {
    const uint64_t start_ns = world->now_ns;
    const uint64_t limit_ns = SIM_LIVELOCK_S * SECOND;
    SIM_NOTE(world, NULL, SIM_TRACE_PHASE, wait.what, 0, 0, 0);
    world->liveness = (struct sim_liveness){wait, .progress_ns = start_ns, .excused_ns = start_ns};
    if (wait.step == NULL) {
        (void)sim_world_until(world, limit_ns, is_over);
    } else {
        while (!world->failed && !is_over(world) && world->now_ns - start_ns < limit_ns) {
            wait.step(world);
        }
    }
    if (world->liveness.is_met) { return !world->failed; }
    if (is_stalled(world)) {
        sim_fail(world, "no progress for %d s while waiting for: %s", SIM_STALL_S, wait.what);
    } else {
        sim_fail(world, "livelock: still busy after %d s of waiting for: %s", SIM_LIVELOCK_S,
                 wait.what);
    }
    return false;
}

bool sim_await(struct sim_world *world, bool (*condition)(struct sim_world *world),
               const char *what) {
    return sim_await_with(world, (struct sim_wait){.what = what, .condition = condition});
}
