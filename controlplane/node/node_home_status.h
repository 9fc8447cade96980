// SPDX-License-Identifier: Apache-2.0
// node_home_status.h - the replication lag of homes, for any node that can reach them.
// Invariants: only the leader of a home's first shard reports it. No catalog quorum is needed.
// Ownership:  reports are copied.
// Thread:     the shard loop.
// See:        docs/internals/protocols/active-active.md; tests/cluster/regions/homes_admin_test.py
#pragma once

#include "controlplane/node/node_core.h"
#include "txn/homes/homes_status.h"

struct node_home_report {
    struct homes_status status;
    // By source: the age of its position, or how long the home has been waiting for a first one.
    uint64_t lag_us[SHARD_HOMES_MAX];
};

// Returns NULL if the catalog has none.
const struct shard_descriptor *node_home_first_shard(const struct node_core *core,
                                                     uint32_t keyspace);
// Returns false unless this node leads the home's first shard.
bool node_home_status_local(struct node_core *core, uint32_t keyspace,
                            struct node_home_report *out);
// Returns the latest report if it was requested at or after `since_ns`, and requests another at
// most every 100 ms. Call it in each turn while waiting.
bool node_home_status_poll(struct node_core *core, uint32_t keyspace, uint64_t since_ns,
                           struct node_home_report *out);
// Handles a request or a report. STATUS_CORRUPT.
NODISCARD enum status node_home_status_receive(struct node_core *core, struct node_id from,
                                               struct slice body);
// Returns whether this node hears no quorum of the home's first shard.
bool node_home_is_unreachable(struct node_core *core, uint32_t keyspace);
// Returns whether the home refuses clients because it lacks data, by this node's catalog.
bool node_home_is_initializing(const struct node_core *core, uint32_t keyspace);
// For an initializing home that this node reports, returns a source that has not named its goal for
// 10 s; 0 = there is none.
uint32_t node_home_silent_source(const struct node_core *core, uint32_t keyspace);
// Sets the metrics of the homes that this node reports, and removes those of other homes.
void node_home_status_publish(struct node_core *core);
