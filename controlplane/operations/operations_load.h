// SPDX-License-Identifier: Apache-2.0
// operations_load.h - the request rate, load and size of each shard. Leaders measure them, and
// heartbeats carry them to every node.
// Invariants: a rate counts only requests that need the leader, so it moves with the leadership;
//             a load is in microseconds of shard loop time per second.
// See:        docs/internals/protocols/cluster.md;
//             tests/unit/controlplane/operations/operations_load_test.c
#pragma once

#include "controlplane/operations/operations.h"

enum { OPERATIONS_LOAD_PER_PERCENT = 10000, OPERATIONS_PROMINENT_MAX = OPERATIONS_SIZES_MAX / 2 };

struct operations_usage {
    bool known;     // recently reported for the shard's current epoch; if not, the last report
    uint64_t size;  // in bytes
    uint32_t load;
    uint64_t hot_ns;  // for how long it has been hot, also as part of a larger shard
    uint32_t rate;    // requests per second
    double commits;   // per second, with their first key here; 0 unless recently reported
    double crossing;  // those of them that involve other shards
};
struct operations_usage operations_usage_of(const struct operations *self,
                                            const struct shard_descriptor *shard);
// Returns the last size reported, however old, or 0 if the shard has split or merged since.
uint64_t operations_current_size(const struct operations *self,
                                 const struct shard_descriptor *shard);
// Returns the share of its time in which a node's shard loop works, by its latest heartbeat.
uint32_t operations_busy_percent(const struct operations *self, struct node_id node);
// Returns the load at which a shard is hot: ranges.busy_percent.
uint32_t operations_hot_load(const struct operations *self);

// Returns who should lead the right half of a hot shard led here: a voter that has time for it, or
// this node if only further splits or moves can bring the load to a less busy node. Returns node 0
// if there is no such node.
struct node_id operations_right_leader(const struct operations *self,
                                       const struct shard_descriptor *shard);

// Copies the shard's targets, in the order in which they should succeed a leader that is moved.
void operations_sort_successors(const struct operations *self, const struct shard_descriptor *shard,
                                struct shard_target out[SHARD_REPLICAS_MAX]);

// Returns whether a split by load would separate keys that commit together: the shard is led with
// its partners, or a recent split of it proved harmful.
bool operations_blocks_split(const struct operations *self, struct shard_id shard);
// Reports to the other nodes that this boundary may be removed again if it proves harmful.
void operations_note_load_split(struct operations *self, struct shard_id right);

// --- Measuring

// What this node did in one second.
struct operations_second {
    uint64_t start_ns;
    uint64_t busy_ns;
    uint64_t requests;  // including follower reads
};
// Attributes requests to a shard, for the next operations_measure.
void operations_count(struct operations *self, struct shard_id shard, enum heat_class class,
                      double requests);
// Likewise for reads that any replica could have served. Only the history counts them.
void operations_count_follower_reads(struct operations *self, struct shard_id shard,
                                     double requests);
void operations_measure(struct operations *self, const struct operations_second *second);

// Returns whether a shard led here has enough of this node's load to be in every heartbeat.
bool operations_is_prominent(const struct operations *self, struct shard_id shard);
// Lists those shards, and returns their number.
uint32_t operations_prominent(const struct operations *self,
                              struct shard_id out[OPERATIONS_PROMINENT_MAX]);
// Returns whether leading two shards like this one on two nodes would relieve neither.
bool operations_needs_partner(const struct operations *self, struct shard_id shard);
// Adds the load and the moves to a heartbeat whose `sizes` are complete but for their rates.
void operations_report_load(const struct operations *self, struct operations_heartbeat *heartbeat);

// --- History
// The rates of all requests, including follower reads, by key range over time, with splits and
// merges.
// Invariants: it is derived from heartbeats and successive shard maps, and lives only in memory.
// Ownership:  the operations are borrowed, and outlive it; a range lives during its visit.
// See:        docs/how-to/scaling.md; tests/unit/controlplane/operations/operations_load_test.c

enum { OPERATIONS_INTERVALS = 180, OPERATIONS_INTERVAL_MS = 10000 };

struct operations_history;
struct operations_history *operations_history_create(const struct operations *operations);
void operations_history_destroy(struct operations_history *self);
// Records the shards and their rates as of the latest operations_look.
void operations_history_record(struct operations_history *self);
// Returns the number of intervals, including the one in progress.
uint32_t operations_history_length(const struct operations_history *self);

// The shards whose start is at or after `start`, and before that of the next range.
struct operations_range {
    const struct catalog_keyspace *keyspace;
    struct slice start;  // a full key; valid until the next recording
    struct operations_cell {
        float rate;
        uint32_t shards;  // 0 = the keys belonged to the previous range
        bool split;
        bool merge;
    } cells[OPERATIONS_INTERVALS];  // oldest first
};
// Visits the ranges of a keyspace (0 = all) in key order, except in keyspaces where nothing
// happened. Neighbors are combined into at most `ranges_max` ranges, plus one per keyspace.
void operations_history_each(const struct operations_history *self, uint32_t keyspace,
                             uint32_t ranges_max,
                             void (*visit)(void *ctx, const struct operations_range *range),
                             void *ctx);
