// SPDX-License-Identifier: Apache-2.0
// etcd.h - the state that the services of the etcd API share on one node.
// Invariants: all work runs in a method or in a timer of the node, so there is no turn to call.
// Ownership:  the creator ends every call and stream, and destroys this before the node core.
// Thread:     the shard loop.
// See:        txn/etcd/README.md
#pragma once

#include "dataplane/base/fair_pool.h"
#include "dataplane/base/timers.h"
#include "txn/etcd/etcd_call.h"
#include "txn/gateway/gateway.h"

struct etcd_config {
    struct node_id self;
    const struct env *env;
    struct hlc_clock *hlc;
    struct heap *timers;  // the node's, fired in each turn
    struct gateway *gateway;
    struct watches *watches;
    struct replica_table *table;
    struct apply *apply;
    struct shard_map *map;
    uint64_t memory_size;  // for rows, commits and responses in progress
    uint64_t progress_ns;  // the interval of progress_notify
    // False for a keyspace that is deleted or still being filled: its leases do not expire. May be
    // NULL.
    bool (*is_in_use)(void *ctx, uint32_t keyspace);
    void *ctx;
};

struct etcd {
    struct etcd_config config;
    struct fair_pool memory;  // in bytes, by etcd_caller.owner
    uint32_t keyspace;        // the one that is served; 0 = none
    // Set by the creator: when that keyspace got its name. Clients may hold older revisions from
    // another keyspace, so those count as compacted.
    struct hlc_ts named_at;
    // Each of these is private to its module.
    uint64_t mark_fresh_until_ns;  // serializable reads need no floor until then
    uint64_t isolated_until_ns;    // and until then they assume that there is no quorum
    uint64_t waiting_size;         // of the plans of reads that wait for memory
    struct etcd_count *counts;
    struct etcd_watches *watch_state;
    struct etcd_leases *leases;
    struct etcd_keeper *keeper;
    struct etcd_contender *contenders;
    void (*destroy_contenders)(struct etcd *self);  // set with the first one
};

struct etcd *etcd_create(const struct etcd_config *config);
void etcd_destroy(struct etcd *self);
// Names the served keyspace, or 0. Calls in progress keep theirs. Cheap if nothing changes, and
// safe in any callback.
void etcd_set_keyspace(struct etcd *self, uint32_t keyspace);
// Returns the time of the latest unsafe recovery of any shard of the keyspace, or zero.
struct hlc_ts etcd_recovered_at(const struct shard_map *map, uint32_t keyspace);

static inline uint64_t etcd_now(const struct etcd *self) {
    return env_now(self->config.env);
}
