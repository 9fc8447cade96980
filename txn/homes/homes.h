// SPDX-License-Identifier: Apache-2.0
// homes.h - replication between the homes of active-active keyspaces, as far as one node runs it.
// Invariants: all durable state is in the homes; any sender or receiver may stop at any time.
// Ownership:  owns its senders, receivers and transfers.
// Thread:     the shard loop.
// See:        docs/internals/protocols/active-active.md
#pragma once

#include "dataplane/hlc/hlc.h"
#include "dataplane/shard/shard_home.h"
#include "dataplane/support/support.h"
#include "txn/gateway/gateway.h"
#include "txn/watch/watch.h"

// --- Status ---
// How far a home has replicated the other homes of its keyspace.
// Invariants: only the node that leads the home's first shard knows it.

struct homes;

struct homes_source_status {
    uint32_t keyspace;
    // All commits of the source up to this timestamp are durable here; zero = none yet. While the
    // source is idle, it advances once per second.
    struct hlc_ts position;
    bool connected;
    bool scanning;
};

struct homes_status {
    bool catching_up;  // a scan is incomplete, so transactions may be visible in part
    uint32_t source_count;
    struct homes_source_status sources[SHARD_HOMES_MAX];
};
// Returns false unless this node runs the home's receiver, and that has loaded its progress.
bool homes_status(const struct homes *self, uint32_t keyspace, struct homes_status *out);

// Totals of this node.
struct homes_stats {
    uint64_t joins;           // transactions
    uint64_t keys;            // in those
    uint64_t scans;           // started by its receivers
    uint64_t sent_bytes;      // by its senders
    uint64_t transfers;       // of stock rights to other homes
    uint64_t sending_size;    // bytes of the pages that its senders hold now
    uint64_t receiving_size;  // and its receivers
};
struct homes_stats homes_stats(const struct homes *self);

// --- Replication ---

// Zero selects the default. Tests use small values.
struct homes_limits {
    uint32_t page_keys;  // of a streamed page, unless one timestamp has more
    uint32_t join_keys;  // of one transaction
    uint32_t window;     // pages that the receiver has yet to join
    uint64_t size_max;   // of all pages sent, and of all received; beyond it a session holds one
};

struct homes_config {
    struct watches *watches;  // also supplies the environment, timers, clock and shard map
    struct gateway *gateway;
    const struct support *support;
    struct homes_limits limits;
    // As in gateway_config.
    struct shard_homes (*homes_of)(void *ctx, uint32_t keyspace);
    uint64_t (*retention_us)(void *ctx, struct slice key);
    // Returns whether this node leads the keyspace's first shard.
    bool (*leads)(void *ctx, uint32_t keyspace);
    void *ctx;
};

struct homes *homes_create(const struct homes_config *config);
// Call it before the watches and the gateway end.
void homes_destroy(struct homes *self);
// Starts the home's receiver if this node should run it. It stops automatically.
void homes_ensure_receiver(struct homes *self, uint32_t keyspace);
// Takes a PEER_HOMES. STATUS_CORRUPT.
NODISCARD enum status homes_on_message(struct homes *self, struct node_id from, struct slice body);
// As `borrow` in gateway_config.
uint64_t homes_borrow(struct homes *self, const struct gateway_loan *request);
