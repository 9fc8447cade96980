// SPDX-License-Identifier: Apache-2.0
// node_host.h - all that health/, recovery/, homes/ and cleanup/ may use of the node's core.
// Invariants: a part sees neither the core's fields nor another part's state.
// Ownership:  the core fills the struct at startup, and clears `router` and `gateway` at shutdown.
// Thread:     the shard loop.
// See:        controlplane/node/node_host.c
#pragma once

#include "controlplane/catalog/catalog.h"
#include "controlplane/node/host/node_heard.h"
#include "controlplane/operations/operations.h"
#include "dataplane/replica/replica_members.h"
#include "dataplane/replica/replica_table.h"
#include "storage/raftlog/raftlog.h"
#include "txn/apply/apply.h"
#include "txn/gateway/gateway.h"
#include "txn/router/router.h"

struct node_core;

struct node_host {
    // From node_core_config.
    struct node_id id;
    uint64_t incarnation;
    uint32_t boot;
    uint32_t spoken_version;
    const struct node_id *members;
    uint32_t member_count;
    const struct env *env;
    struct engine *data;
    struct raftlog *log;

    uint64_t started_ns;
    uint64_t opened_ns;  // of the shards: later than the start if the node had to migrate
    struct catalog *catalog;
    struct replica_table *table;
    struct apply *apply;
    struct participant *participant;
    struct router *router;
    struct gateway *gateway;
    struct support *support;
    struct hlc_clock *hlc;
    struct heap *timers;
    struct buf *scratch;  // for encoding one message

    // Each is defined only in its own folder.
    struct node_health_state *health;
    struct node_recovery *recovery;
    struct node_homes *homes;
    struct node_cleanup *cleanup;
};

const struct node_host *node_host(const struct node_core *core);

// --- The catalog

// These four are as in node_core.h.
bool node_host_is_current(struct node_core *core);
bool node_host_is_confirmed_current(struct node_core *core);
bool node_host_was_confirmed(struct node_core *core);
bool node_host_is_registered(const struct node_core *core);
// Returns the version that is durable here, which may be below that of the catalog.
uint32_t node_host_cluster_version(const struct node_core *core);
// Returns whether the core has yet to act on a change of the catalog.
bool node_host_catalog_is_dirty(const struct node_core *core);
// Creates the state machine if this node has none.
struct catalog_machine *node_host_catalog_machine(struct node_core *core);
bool node_core__is_member(const struct node_core *self, struct node_id node);
// Returns 0 for a keyspace that keeps all, or is unknown here.
uint64_t node_core__retention_us(void *ctx, struct slice key);

// --- The clock

uint64_t node_host_wall_us(struct node_core *core);
bool node_host_may_coordinate(const struct node_core *core);
bool node_host_clock_is_settled(const struct node_core *core);
bool node_host_clock_is_quarantined(const struct node_core *core);
bool node_host_clock_is_in_doubt(const struct node_core *core);

// --- Replicas

void node_host_request_flush(struct node_core *core);
// Returns whether a replica that belongs here stays closed because its log is corrupt.
bool node_host_has_closed_replica(const struct node_core *core);
struct log_bounds node_core__bounds(const struct node_core *self, struct shard_id shard);
bool node_core__is_removed(const struct node_core *self, const struct shard_descriptor *at,
                           uint64_t incarnation);
// Makes the next turn reconcile all replicas with the catalog.
void node_core__place_again(struct node_core *self);
// Proposes `want` as the GC threshold, if this node leads the shard and may do so.
// Returns for how many more microseconds the retention period forbids it; UINT64_MAX = forever.
uint64_t node_core__retain_up_to(struct node_core *self, struct replica *replica,
                                 struct hlc_ts want);
// Proposes COMMAND_RETAIN_WIDEN, if this node leads the shard and is not proposing for it already.
void node_core__widen_receipts(struct node_core *self, struct replica *replica,
                               struct hlc_ts purged);
// Returns whether the keyspace is a home that this node reports, and is behind another home.
bool node_host_home_lags(struct node_core *core, uint32_t keyspace, uint64_t lag_us_max);

// --- Peers

const struct node_heard *node_host_heard(const struct node_core *core, uint32_t *out_count);
// Returns the fault and free space of this node, or what another has last reported; all zero
// when that is unknown.
struct operations_health node_core_health_of(const struct node_core *self, struct node_id node);
// Returns the operations as of their latest round.
const struct operations *node_core__operations(const struct node_core *self);
