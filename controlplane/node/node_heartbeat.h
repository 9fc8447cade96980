// SPDX-License-Identifier: Apache-2.0
// node_heartbeat.h - reports this node's health and shards to its peers, and takes their reports.
// Invariants: nothing is sent before node_heartbeats_start.
// Ownership:  all in the config is borrowed.
// Thread:     the shard loop.
// See:        controlplane/operations/README.md; tests/cluster/admin/operations_test.py
#pragma once

#include "controlplane/node/clock/node_clock.h"
#include "controlplane/node/node_detour.h"
#include "controlplane/node/node_disk.h"
#include "controlplane/node/shards/node_lane.h"
#include "controlplane/operations/operations.h"

struct node_heartbeats;

struct node_heartbeats_config {
    struct node_core *core;  // only to call health/ and recovery/
    uint32_t boot;
    struct catalog *catalog;
    struct operations *operations;  // takes all reports
    const struct node_gossip *gossip;
    const struct node_clock *clock;
    const struct node_disk *disk;
    const struct node_detours *detours;
    const struct support *support;
    const struct hlc_clock *hlc;
    struct buf *scratch;
};

struct node_heartbeats *node_heartbeats_create(struct node_lane *lane,
                                               const struct node_heartbeats_config *config);
void node_heartbeats_destroy(struct node_heartbeats *self);
void node_heartbeats_start(struct node_heartbeats *self);
bool node_heartbeats_are_running(const struct node_heartbeats *self);

// Gives the operations this node's report, and sends it if it is due.
void node_heartbeats_update(struct node_heartbeats *self, uint64_t now_ns);
NODISCARD enum status node_heartbeats_on_message(struct node_heartbeats *self, struct node_id from,
                                                 struct slice body);
// Measures stalls of the event loop; call it at every wakeup.
void node_heartbeats_note_wake(struct node_heartbeats *self, uint64_t now_ns);
// Returns the view of the local replicas that the operations need.
const struct operations_replicas *node_heartbeats_replicas(const struct node_heartbeats *self);
// Returns whether, at the last update, this node led a shard that has another voter.
bool node_heartbeats_can_hand_over(const struct node_heartbeats *self);
// Implements replica_table_config.fitness.
enum replica_fitness node_heartbeats_fitness(const struct node_heartbeats *self,
                                             struct node_id node);
// Implements node_clock_config.hears_sound_clock.
bool node_heartbeats_show_sound_clock(const struct node_heartbeats *self);

// The rest is described in node_operations.h and node_host.h.
struct operations_health node_heartbeats_health_of(const struct node_heartbeats *self,
                                                   struct node_id node);
const char *node_heartbeats_clock_fault(const struct node_heartbeats *self, struct node_id node);
bool node_heartbeats_are_complete(const struct node_heartbeats *self);
void node_heartbeats_set_free_percent(struct node_heartbeats *self, uint32_t percent);
void node_heartbeats_set_encrypted(struct node_heartbeats *self);
