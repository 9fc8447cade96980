// SPDX-License-Identifier: Apache-2.0
// env.h - the outside world of the sans-IO code: clocks, randomness and peers.
// Invariants: monotonic_ns never runs backwards; wall_us may do anything; random bits are the only
//             nondeterminism.
// Ownership:  the provider owns ctx and outlives the consumer; bodies are borrowed for the call.
// Thread:     the shard loop.
// See:        dataplane/port/README.md; api/node (real) and tests/sim (simulated) implement it
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/base/cluster_version.h"
#include "dataplane/shard/shard.h"

// Kinds of messages between nodes; part of the peer protocol: append only.
enum peer_message_type {
    PEER_SUPPORT_REQUEST,
    PEER_SUPPORT_REPLY,
    PEER_LEADS,     // which (shard, term) pairs the sender leads
    PEER_RAFT,      // one raft message of one shard
    PEER_FRONTIER,  // batched (shard, term, closed, commit) of shards the sender leads
    PEER_REQUEST,   // a gateway asks a replica
    PEER_RESPONSE,
    PEER_CATALOG,         // delta of the catalogue
    PEER_JOIN,            // cluster membership before there is an identity
    PEER_STATUS,          // diagnostics, ask and answer
    PEER_SNAPSHOT,        // one chunk of a snapshot of one shard, with its own checksum
    PEER_SNAPSHOT_REPLY,  // how far the receiver is
    PEER_DIGEST,          // a replica's digest as of an index, to the leader; and its verdict
    PEER_VERSION,         // which versions of the cluster a node speaks, and is prepared for
    PEER_ADDRESSES,       // where nodes are, and how far their directories are; older nodes skip it
    PEER_TAKE,            // a gateway asks for effects
    PEER_EFFECTS,         // the page that answers it
    PEER_WATCH,           // a gateway asks a replica for changes
    PEER_CHANGES,         // the page that answers it
    PEER_BEAT,            // a node's health, and which nodes it hears
    PEER_RECOVER,         // what is left of a shard without a majority
    PEER_DEBT,            // the sender is burdened, and its debt
    PEER_HOMES,           // replication between homes
    PEER_HOME_STATUS,     // a home's replication lag, request and reply
    PEER_LINKS,           // the sender's broken links
    PEER_DETOUR,          // a message that goes through a third node
    PEER_DETOUR_URGENT,   // the same for liveness messages, which skip the queue
    PEER_ORPHAN,          // the sender has a replica whose addition may have been rolled back
    PEER_MESSAGE_TYPE_COUNT
};

// The send queue of one link. All zero while the link is down.
struct env_queue {
    struct node_id hop;  // the node at its other end
    uint64_t added;      // bytes ever queued
    uint64_t waiting;    // bytes that have not left yet
    uint64_t idle_ns;    // since bytes last left; 0 if none wait
};

struct env {
    void *ctx;
    uint64_t (*monotonic_ns)(void *ctx);
    uint64_t (*wall_us)(void *ctx);
    uint64_t (*random)(void *ctx);
    // Adds one message to the batch of this turn for a peer (never for the node itself); it may be
    // lost, delayed or repeated.
    void (*send)(void *ctx, struct node_id peer, enum peer_message_type type, struct slice body);
    // The cluster's version as this node knows it; it only grows. NULL: the latest.
    const uint32_t *cluster_version;
    // Tells whether the queue to a peer holds enough to keep its link busy. NULL: it never does.
    bool (*crowded)(void *ctx, struct node_id peer);
    // Returns the queue that messages to a peer enter; `direct` ignores detours. May be NULL.
    struct env_queue (*queue)(void *ctx, struct node_id peer, bool direct);
};

static inline uint64_t env_now(const struct env *env) {
    return env->monotonic_ns(env->ctx);
}
static inline uint64_t env_wall_us(const struct env *env) {
    return env->wall_us(env->ctx);
}
static inline uint64_t env_random(const struct env *env) {
    return env->random(env->ctx);
}
static inline void env_send(const struct env *env, struct node_id peer, enum peer_message_type type,
                            struct slice body) {
    env->send(env->ctx, peer, type, body);
}
static inline bool env_crowded(const struct env *env, struct node_id peer) {
    return env->crowded != NULL && env->crowded(env->ctx, peer);
}
static inline struct env_queue env_queue(const struct env *env, struct node_id peer, bool direct) {
    return env->queue != NULL ? env->queue(env->ctx, peer, direct) : (struct env_queue){0};
}
static inline uint32_t env_version(const struct env *env) {
    return env->cluster_version != NULL ? *env->cluster_version : UINT32_MAX;
}
// True when all nodes of the cluster understand what this version brought.
static inline bool env_has_version(const struct env *env, enum cluster_version version) {
    return env_version(env) >= (uint32_t)version;
}
