// SPDX-License-Identifier: Apache-2.0
// node.h - a node as a process runs it: threads, stores and sockets around a node_core.
// Invariants: the core is touched by the loop's thread alone; a group of log writes is on the log
//             writer or
//             in the core, never both; at most one flush runs; a node without identity has no core.
// Ownership:  the node owns everything it opens; options are copied.
// Thread:     create, start, stop, destroy: the owner. What is marked "loop": the shard loop.
// See:        api/node/README.md; docs/internals/architecture.md "Threads"
#pragma once

#include "api/node/join.h"
#include "controlplane/node/node_core.h"
#include "dataplane/loop/loop.h"
#include "dataplane/transport/transport.h"

enum { NODE_JOIN_MAX = 64, NODE_PATH_SIZE_MAX = 4096 };

struct tls_keeper;

struct node_options {
    const char *data_dir;
    const char *key_file;        // NULL: no encryption; borrowed until destroy
    const char *peer_listen;     // "host:port"
    const char *peer_advertise;  // NULL: peer_listen as bound
    const char *join[NODE_JOIN_MAX];
    uint32_t join_count;
    const char *region;
    const char *zone;
    const char *host;  // NULL or empty: that of the advertised peer address
    int32_t latitude_microdegrees;
    int32_t longitude_microdegrees;
    bool insecure;
    struct tls_keeper *tls;    // NULL: plain text; borrowed until destroy
    bool plain_peers;          // with tls: nodes without it are peers too
    bool alone;                // a new data directory becomes a cluster of one without being asked
    uint64_t memory_mb;        // see memory_shares.h; 0 = no limit
    uint64_t commit_size_max;  // 0 = the largest
    uint64_t cache_size;
    uint64_t write_buffer_size;
    uint64_t log_write_buffer_size;
    uint64_t support_duration_ms;
    uint64_t election_ms_min;
    uint64_t clock_lead_ms_max;
    uint64_t clock_doubt_us;
    uint32_t calls_max;
    uint32_t read_threads;
    uint32_t cache_threads;  // 0 = cached reads stay on the loop
    uint32_t compaction_threads;
    uint32_t read_waiting_max;
    bool rebuilds_log;                      // see node_recovery.h
    uint32_t read_offload_min;              // see participant_config
    struct node_watchdog_config disk;       // 0 = the defaults
    struct replica_brake_limits admission;  // stop 0 = the defaults
    uint64_t disk_reserve_size;             // bytes that are kept free; 0 = no bound
    uint64_t log_size;                      // kept for peers that are down; 0 = the default
    uint64_t shard_bytes_max;               // proposals in flight of one shard
    uint32_t spoken_version;                // the newest cluster version it claims; 0 = no cap
    // Loop, all optional: the node got its identity and its core (once); the catalogue changed; the
    // core's turn has ended and answers may go out.
    void (*ready)(void *ctx);
    void (*catalog_changed)(void *ctx);
    void (*turn)(void *ctx);
    void *ctx;
    // Optional, called by node_create: the data directory is locked, and this release may use it.
    void (*locked)(void *ctx, const char *data_dir);
};

struct node;

// Locks the data directory, opens the stores, binds the peer port. err names what is wrong.
NODISCARD enum status node_create(const struct node_options *options, struct node **out_node,
                                  struct err *err);
// Before node_start, or on the loop. Returns false if the node has not joined a cluster.
bool node_stored_cluster(const struct node *self, struct join_cluster *out);
// What clients dial, told to the catalogue. Before node_start.
void node_set_rpc_address(struct node *self, const char *address);
// Likewise for one of catalog_node.services. The address must be host:port.
void node_set_service_address(struct node *self, uint32_t service, const char *address);
// Starts the core when there is an identity, and runs the shard loop on its thread.
NODISCARD enum status node_start(struct node *self, struct err *err);
// Gives leaderships away, stops threads in order, flushes nothing: the log holds everything.
void node_stop(struct node *self);
void node_destroy(struct node *self);

struct loop *node_loop(struct node *self);
// Loop: runs work beside it.
const struct jobs *node_jobs(struct node *self);
// Loop. Its wall clock is the one that the core goes by, once there is a core.
const struct env *node_env(const struct node *self);
// Loop, development only: what is added to the machine's clock.
void node_set_dev_clock(struct node *self, int64_t offset_ms);
int64_t node_dev_clock(const struct node *self);
// Loop; NULL while the node has no identity.
struct node_core *node_core_get(struct node *self);
// Loop: whether the node has a core whose shards are still closed (node_core_is_migrating).
bool node_is_migrating(const struct node *self);
struct transport *node_transport(struct node *self);
const struct catalog_node *node_self(const struct node *self);
// Returns the newest cluster version that this node supports.
uint32_t node_spoken_version(const struct node *self);
// Loop; all zero while the node has no identity.
const struct join_cluster *node_cluster(const struct node *self);
uint64_t node_uptime_ms(const struct node *self);

// Loop: returns whether founding would be refused, or done without a node, for lack of an answer.
bool node_init_waits(const struct node *self, uint32_t replicas);
// Loop: asks the connected nodes for their consent, unless node_init_cluster would fail anyway.
NODISCARD enum status node_init_propose(struct node *self, uint32_t replicas, struct err *err);
bool node_init_awaits_consent(const struct node *self);
// Loop: returns how many nodes the founders, the join list and the requests to join suggest.
uint32_t node_expected_count(const struct node *self);
// Loop: founds a cluster with `replicas` members of the catalogue's group; 0 = 3, or 1 with fewer
// nodes. ALREADY_EXISTS when this node or a seed has a cluster. FAILED_PRECONDITION with too few
// nodes, and with 0 while a seed is silent.
NODISCARD enum status node_init_cluster(struct node *self, uint32_t replicas, struct err *err);

struct node_plan;
// Loop: commits to rebuilding the cluster, in the turn of the plan (node_recovery.h).
void node_store_rebuild(struct node *self, const struct node_plan *plan);
// Loop: returns the result of that write, or NULL while it is under way.
const struct err *node_store_rebuild_result(const struct node *self);
