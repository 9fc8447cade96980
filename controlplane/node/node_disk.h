// SPDX-License-Identifier: Apache-2.0
// node_disk.h - gives up leaderships when the disk under the Raft log is slow or failing.
// Ownership:  all in the config is borrowed.
// Thread:     the shard loop.
// See:        docs/internals/protocols/admission.md
#pragma once

#include "controlplane/node/node_watchdog.h"
#include "dataplane/replica/replica_debt.h"
#include "dataplane/replica/replica_table.h"
#include "storage/engine/engine.h"

// What the node thinks of the disk under its raft log.
struct node_disk_status {
    enum node_disk_state state;  // NODE_DISK_FAILED: whoever runs the core has to stop it
    uint64_t pending_ns;         // age of the sync under way; 0 = none
    uint64_t last_ns;            // how long the latest one took
    uint64_t worst_ns;           // and the longest since the start
};

struct node_disk;

struct node_disk_config {
    const struct env *env;
    struct replica_table *table;
    struct support *support;
    struct engine *data;
    struct engine *log_engine;  // may be NULL
    struct node_watchdog_config watchdog;
    struct replica_brake_limits admission;
};

struct node_disk *node_disk_create(const struct node_disk_config *config);
// Call it after the table is destroyed.
void node_disk_destroy(struct node_disk *self);
void node_disk_turn(struct node_disk *self);
uint64_t node_disk_deadline_ns(const struct node_disk *self);
// Returns the state that was last acted upon.
enum node_disk_state node_disk_state(const struct node_disk *self);
// Returns whether the disk is slow, but the node kept leaderships since no voter could take them.
bool node_disk_has_kept_leaders(const struct node_disk *self);
void node_disk_describe(const struct node_disk *self, struct node_disk_status *out);

// The rest is described in node_core.h and node_limits.h.
void node_disk_on_sync_started(struct node_disk *self);
void node_disk_on_sync_progress(struct node_disk *self);
void node_disk_on_sync_size(struct node_disk *self, uint64_t size);
void node_disk_on_sync_finished(struct node_disk *self);
void node_disk_share_fairly(struct node_disk *self, uint64_t quantum);
