// SPDX-License-Identifier: Apache-2.0
// Stands in for api/node/node_space.c.
#include "tests/sim/full_disk.h"

#include "api/node/node_room.h"
#include "dataplane/base/minmax.h"
#include "tests/sim/disk/sim_log.h"
#include "tests/sim/world.h"

enum { RESERVE_SIZE = 256 << 20, BALLAST_SIZE = 32 << 20, REPORT_NS = 100000000 };

void sim_full_disk_begin(struct sim_node *node, uint64_t for_ns, struct prng *prng) {
    struct sim_world *world = node->world;
    const uint64_t halves = prng_below(prng, 3);  // of the other nodes
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        struct sim_node *it = &world->nodes[i];
        if (it != node && prng_below(prng, 2) >= halves) { continue; }
        it->full_disk.fullness =
            (enum sim_fullness)prng_between(prng, SIM_FULL_IN_RESERVE, SIM_FULL_LOG);
        it->full_disk.until_ns = world->now_ns + for_ns;
        SIM_NOTE(world, it, SIM_TRACE_FAULT, "full disk", it->full_disk.fullness, for_ns, 0);
    }
}

enum sim_fullness sim_full_disk_level(const struct sim_node *node) {
    return node->world->now_ns < node->full_disk.until_ns ? node->full_disk.fullness : SIM_FULL_NOT;
}

bool sim_full_disk_is_recent(const struct sim_world *world) {
    enum { NEWS_NS = 2000000000, DETOUR_NS = 1000000000 };
    // A leader keeps a peer's last report until a heartbeat can reach it again.
    const uint64_t connected_ns = world->healed_ns + (world->link_ends != 0 ? DETOUR_NS : 0);
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        const struct sim_node *node = &world->nodes[i];
        const uint64_t freed_ns = max_u64(node->full_disk.until_ns, node->paused_until_ns);
        const uint64_t heard_ns = max_u64(freed_ns, connected_ns) + NEWS_NS;
        if (node->full_disk.until_ns != 0 && world->now_ns < heard_ns) { return true; }
    }
    return false;
}

void sim_full_disk_turn(struct sim_node *node) {
    struct sim_world *world = node->world;
    const enum sim_fullness level = sim_full_disk_level(node);
    if (world->now_ns < node->full_disk.report_ns) { return; }
    world->seen.faults[SIM_FAULT_FULL_DISK] |= level != SIM_FULL_NOT;
    if (!world->seen.faults[SIM_FAULT_FULL_DISK]) { return; }
    node->full_disk.report_ns = world->now_ns + REPORT_NS;
    static const uint64_t FREE_SIZES[SIM_FULL_LOG + 1] = {UINT32_MAX, RESERVE_SIZE / 2};
    const struct node_room_report report = {
        .node = node->id,
        .free_size = FREE_SIZES[level],
        .reserve_size = RESERVE_SIZE,
        .log_is_critical = level == SIM_FULL_LOG,
        .log_is_blocked = node->group != NULL && node->full_disk.log_blocked,
    };
    node_room_update(node->core, &report);
    if (node->segments != NULL) {
        seglog_set_space(node->segments->log, report.free_size + BALLAST_SIZE, RESERVE_SIZE);
    }
}
