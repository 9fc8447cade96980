// SPDX-License-Identifier: Apache-2.0
// node_health.h - what a node reports about itself, its peers and its shards.
// Ownership:  the caller owns the structs, which begin zeroed.
// Thread:     the shard loop. Passes over all shards run between turns of the core.
#pragma once

#include "controlplane/node/host/node_host.h"
#include "controlplane/operations/operations_explain.h"

// --- Reachability
// Which nodes and shards this node can reach now, and what it can serve.
// Invariants: these verdicts inform operators and load balancers; no safety rule depends on them.
// See:        docs/how-to/monitoring.md "gRPC health checks";
//             tests/cluster/monitoring/health_test.py

// Returns the time since the node's last message, or since this node's start; 0 for this node.
uint64_t node_health_silence_ns(const struct node_core *self, struct node_id node);
// Returns whether a message of the node came within two seconds and a round trip.
bool node_health_hears(const struct node_core *self, struct node_id node);
// Returns whether a message of the node came so long after that time that it was sent after it.
bool node_health_heard_since(const struct node_core *self, struct node_id node, uint64_t since_ns);

// Lists the other nodes of the cluster. A node that crashed just after bootstrap may have none
// in its catalog yet, so this includes the initial members.
uint32_t node_health_peers(const struct node_core *self, struct node_id out[CATALOG_NODES_MAX]);
bool node_health_is_peer(const struct node_core *self, struct node_id node);

// The nodes that are heard at one moment, for callers that look at many shards.
struct node_hearing {
    struct node_id self;
    uint32_t count;
    struct node_id others[CATALOG_NODES_MAX];
};
void node_health_hearing(const struct node_core *self, struct node_hearing *out);
bool node_hearing_has(const struct node_hearing *self, struct node_id node);
bool node_hearing_has_majority(const struct node_hearing *hearing,
                               const struct shard_descriptor *shard);

// Returns the replica here, or NULL. One that awaits its removal says nothing about the shard.
const struct replica *node_health_replica(const struct node_core *self,
                                          const struct shard_descriptor *shard);
// Returns whether a majority of the shard is heard, and its leader too when a replica is here.
bool node_health_is_led(const struct node_core *self, const struct node_hearing *hearing,
                        const struct shard_descriptor *shard);
// Returns whether it has a majority, and has lacked a leader for no longer than an election takes.
bool node_health_is_electing(const struct node_core *self, const struct node_hearing *hearing,
                             const struct shard_descriptor *shard);
// Returns whether it has no majority, although this node has run long enough to hear one.
bool node_health_is_lost(const struct node_core *self, const struct shard_descriptor *shard);

enum node_health { NODE_SERVES_NOTHING, NODE_SERVES_READS, NODE_SERVES_ALL };

enum node_health node_health(const struct node_core *self);

// --- Readiness
// Whether a node that has started is back, so that the next one may be stopped.
// Invariants: once ready, it stays so; without a catalog quorum, a node becomes ready only if it
//             can serve a home.
// See:        docs/how-to/monitoring.md "Probes"; tests/cluster/monitoring/probes_test.py

// What the node waits for, in this order.
enum node_ready_step {
    NODE_READY_IDENTITY,
    NODE_READY_CATALOG,
    NODE_READY_CLOCK,
    NODE_READY_REPLICAS,
    NODE_READY,
};

struct node_ready {
    enum node_ready_step step;  // read-only
    struct shard_id shard;      // read-only, in NODE_READY_REPLICAS: the one that is waited for
};

// Goes as far as it can now. core is NULL while the node has no identity.
void node_ready_advance(struct node_ready *self, struct node_core *core);

// --- Shard health
// What is wrong with each shard, as far as this node sees; and the gauges that sum it up.
// Invariants: a step looks at 1000 shards at most; no protocol depends on what it finds.
// See:        docs/reference/metrics.md "Metrics"; tests/cluster/monitoring/metrics_test.py

enum { NODE_SUMMARY_STEP = 1000, NODE_SUMMARY_NAMED = 5 };

// A field is zero if it shows no problem, or if only another node can see it.
struct node_trouble {
    bool leaderless;
    bool is_behind;            // the replica here, or a member that its leader hears
    uint32_t voters_short;     // leader: voters that are not heard, or lack a complete copy
    uint64_t replication_lag;  // leader: entries that the slowest member that is heard lacks
    uint64_t apply_lag;        // committed entries that the replica here has not applied
    uint64_t closed_age_us;    // of a closed timestamp that is behind its ceiling
};

void node_trouble_of(struct node_core *core, const struct node_hearing *hearing,
                     const struct shard_descriptor *shard, struct node_trouble *out);

struct node_shards {
    uint32_t count;
    struct shard_id first[NODE_SUMMARY_NAMED];
};

// A pass over all shards of the catalog.
struct node_summary {
    uint64_t due_ns;
    uint32_t position;
    uint32_t leaders, followers, short_of_voters;
    struct node_shards electing;          // without a leader for a moment
    struct node_shards leaderless;        // for longer, or without a majority
    struct node_shards in_doubt;          // led here, while this node's clock is in doubt
    struct node_shards deleted;           // without a leader, but their keyspace is deleted
    struct node_shards unabsorbed;        // ceded here a while ago, so their keys are unavailable
    struct node_shards unwritable;        // no quorum is left once full disks are discounted
    struct node_shards under_replicated;  // fewer voters are heard and able than are wanted
    struct node_shards incomplete;        // led here, with a replica that awaits a snapshot
    struct node_shards behind;            // as in node_trouble
    uint32_t fenced_keyspace;  // one that a restore has fenced, going by the shards led here
    uint32_t fenced_by;
    uint32_t sealed_keyspace;  // likewise, one that waits to be replaced
    struct operations_audit placement;
    struct node_trouble worst;
    uint64_t backup_lag_us;      // of the shards led here
    uint64_t backup_overdue_us;  // likewise
    uint64_t follower_lag_us;    // likewise, of any backup, ledger or feed
    uint32_t follower_keyspace;  // that has this lag
};

// Continues the pass, and sets the gauges at its end. One begins each second, or less often
// beyond 2500 shards. Returns true at the end; the result stays until the next pass begins.
bool node_summary_step(struct node_summary *self, struct node_core *core, uint64_t now_ns);
// Makes a whole pass at once, and sets no gauge.
void node_summary_take(struct node_core *core, struct node_summary *out);

// In a cluster of several regions, returns one without which the catalog has no quorum, or NULL.
const char *node_health_catalog_region(const struct catalog *catalog);

// --- Convergence
// Whether all replicas have caught up, as far as this node knows.
// Invariants: a step examines at most 1000 shards; no protocol depends on the result.
// See:        docs/reference/logs.md "Conditions"; tests/cluster/monitoring/report_test.py

struct node_convergence {
    // Read-only results of the latest pass.
    uint32_t leaderless;  // shards
    uint32_t behind;      // shards with a replica that is unreachable, incomplete or lagging
    uint32_t homes;       // homes that lag another home

    uint64_t finished_ns;
    uint32_t position;
};

// Continues a pass over all shards, or starts one if it is due. Returns true when a pass ends.
// With many shards, passes are rare unless `urgent` is set.
bool node_convergence_step(struct node_convergence *self, struct node_core *core, bool urgent);

// --- Outbox backlog
// Counts the messages that wait in the shards led here, for the outbox's gauges.
// Invariants: it takes about a hundredth of the loop's time, so a large backlog is counted late.
// See:        docs/reference/metrics.md "Metrics"; tests/cluster/monitoring/metrics_test.py

struct metric;

// If more topics have a backlog at once, the rest share one series.
enum { NODE_BACKLOG_SERIES_MAX = 256 };

struct node_backlog_series {
    uint64_t name;  // a hash of the labels
    struct metric *metric;
    uint64_t due_us;  // of its oldest due message in this pass; 0 = none
};

struct node_backlog {
    uint64_t due_ns;
    uint32_t position;         // of the shard in the catalog
    struct command_effect at;  // the record found last in it; an empty key = none yet
    uint8_t key[SHARD_KEY_SIZE_MAX];
    uint64_t count;
    uint64_t dead_count;
    struct hlc_ts oldest;
    uint64_t line;                        // a hash of the key and topic of `at`
    uint64_t due_us[COMMAND_TOPICS_MAX];  // in this shard, by slot; 0 = none
    uint32_t series_count;
    struct node_backlog_series series[NODE_BACKLOG_SERIES_MAX + 1];  // the last is the shared one
};

// Continues counting when it is due, and sets the gauges at the end of a pass.
void node_backlog_step(struct node_backlog *self, struct node_core *core, uint64_t now_ns);
// Returns the dead letters that the latest complete pass has found.
uint64_t node_backlog_dead_letters(const struct node_core *core);

// --- Corruption
// How a node responds to failed reads of its stores.
// Invariants: it reports a corrupt disk until its log is repaired, for a minute after an I/O error
//             in the data store, and until it restarts after a bad checksum there.
// See:        docs/how-to/corruption.md; tests/sim/corruption_test.c

// Collects the stores' faults and acts on them. Called periodically.
void node_corruption_poll(struct node_core *core);
bool node_corruption_is_present(const struct node_core *core);
// A node that is rebuilding its data store still reports corruption, so that its peers keep theirs.
void node_corruption_set_rebuilding(struct node_core *core, bool is_rebuilding);
bool node_corruption_is_rebuilding(const struct node_core *core);

// --- For the core

struct node_health_state *node_health_create(void);
void node_health_destroy(struct node_health_state *self);
