// SPDX-License-Identifier: Apache-2.0
// Design: thresholds of free bytes, not of a percentage. What needs the reserve (a flush of the
// memtables, a compaction, the WAL of the raft log) is as large on a large disk as on a small one.
#include "api/node/node_room.h"

#include "controlplane/node/node_core.h"
#include "controlplane/node/node_operations.h"
#include "dataplane/base/assert.h"
#include "dataplane/obs/log.h"

#include <inttypes.h>
#include <stdio.h>

enum { NONE_PART = 4, HYSTERESIS_PART = 8, MEBIBYTE = 1 << 20 };

enum replica_room node_room_judge(enum replica_room now, uint64_t free_size, uint64_t reserve) {
    ASSERT(now < REPLICA_ROOM_COUNT);
    uint64_t slack = reserve / HYSTERESIS_PART;
    uint64_t none = reserve / NONE_PART + (now >= REPLICA_ROOM_NONE ? slack : 0);
    uint64_t low = reserve + (now != REPLICA_ROOM_ENOUGH ? slack : 0);
    if (free_size < none) { return REPLICA_ROOM_NONE; }
    return free_size < low ? REPLICA_ROOM_RESERVE : REPLICA_ROOM_ENOUGH;
}

// lint: allow parameters: three facts and a place for the text.
void node_room_text(struct node_id node, uint64_t free_size, uint64_t reserve, char *out,
                    size_t size) {
    (void)snprintf(out, size,
                   "not enough space on the disk of node %" PRIu32 ": %" PRIu64
                   " MiB are free, and %" PRIu64
                   " MiB (disk.reserve_mb) are reserved for deletes and internal writes",
                   node.v, free_size / MEBIBYTE, reserve / MEBIBYTE);
}

static void update_peers(struct node_core *core) {
    const struct catalog *catalog = node_core_catalog(core);
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        const struct node_id node = catalog_node_at(catalog, i)->id;
        const struct operations_health health = node_core_health_of(core, node);
        enum replica_peer_disk disk = REPLICA_DISK_UNKNOWN;
        if (health.boot != 0) {
            disk = operations_is_full(&health) ? REPLICA_DISK_FULL : REPLICA_DISK_WRITABLE;
        }
        if (health.fault == OPERATIONS_FAULT_BALLAST) { disk = REPLICA_DISK_LOW_BALLAST; }
        replica_table_set_peer_disk(node_core_table(core), node, disk);
    }
}

void node_room_update(struct node_core *core, const struct node_room_report *report) {
    struct replica_table *table = node_core_table(core);
    const enum replica_room before = replica_table_room(table);
    enum replica_room room = node_room_judge(before, report->free_size, report->reserve_size);
    if (report->log_is_critical) { room = REPLICA_ROOM_CRITICAL; }
    if (report->log_is_blocked) { room = REPLICA_ROOM_BLOCKED; }
    char text[160];
    node_room_text(report->node, report->free_size, report->reserve_size, text, sizeof(text));
    if (room > before) { LOG_WARN("node.disk.full", LOG_STR("what", text)); }
    if (room < before) {
        LOG_INFO("node.disk.room",
                 LOG_STR("what", room == REPLICA_ROOM_ENOUGH ? "enough space is free" : text));
    }
    replica_table_set_room(table, room, text);
    replica_table_set_ballast_low(table, report->ballast_is_low);
    update_peers(core);
}
