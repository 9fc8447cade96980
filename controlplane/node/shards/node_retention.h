// SPDX-License-Identifier: Apache-2.0
// node_retention.h - advances the GC thresholds of the shards led here.
// Invariants: a keyspace with manual compaction loses no history until it has been reported.
// Ownership:  all in the config is borrowed.
// Thread:     the shard loop.
// See:        docs/internals/protocols/retention.md
#pragma once

#include "controlplane/node/clock/node_clock.h"
#include "controlplane/node/shards/node_lane.h"

// What the etcd services have last read from a keyspace with manual compaction.
struct node_history {
    uint32_t keyspace;
    struct hlc_ts compacted;  // the oldest snapshot that must stay readable
    bool has_leases;
    bool dominates;  // at the last measurement, history made up most of the keyspace
};

struct node_retention_config {
    const struct catalog *catalog;
    struct node_clock *clock;
    struct node_gossip *gossip;
    struct node_task *task;
    uint64_t recovery_hold_us;  // these two are as in node_core_config
    uint64_t renewal_retention_us_min;
};

struct node_retention *node_retention_create(struct node_lane *lane,
                                             const struct node_retention_config *config);
void node_retention_destroy(struct node_retention *self);

// Returns the retention period of the key's keyspace; 0 if it keeps all, or is unknown here.
uint64_t node_retention_us(const struct node_retention *self, struct slice key);
// See node_core__retain_up_to and node_core__widen_receipts in node_host.h.
uint64_t node_retention_advance(struct node_retention *self, struct replica *replica,
                                struct hlc_ts want);
void node_retention_widen_receipts(struct node_retention *self, struct replica *replica,
                                   struct hlc_ts purged);

// --- Manual compaction

void node_retention_report(struct node_retention *self, struct node_history history);
const struct node_history *node_retention_histories(const struct node_retention *self,
                                                    uint32_t *out_count);
// Returns all zeros for a keyspace that has not been reported.
struct node_history node_retention_history(const struct node_retention *self, uint32_t keyspace);
// Returns whether the keyspace, which may be NULL, keeps history only because nobody compacts it.
bool node_retention_is_overdue(struct node_retention *self,
                               const struct catalog_keyspace *keyspace);
// Returns the key at which to split etcd's leases off a shard, or NULL. The caller owns it.
struct bytes *node_retention_lease_split_key(struct node_retention *self,
                                             const struct shard_descriptor *shard);
