// SPDX-License-Identifier: Apache-2.0
// dispatch.h - sends the effects of the shards that this node leads to the gateways that take them.
// Invariants: of each topic and key one effect is out at a time, the oldest; only failures are
//             logged, and the rest may be lost at the price of repeats.
// Ownership:  borrows what the configuration names.
// Thread:     the shard loop.
// See:        txn/dispatch/README.md; docs/internals/protocols/outbox.md
#pragma once

#include "dataplane/base/timers.h"
#include "dataplane/replica/replica_table.h"
#include "dataplane/shard/shard_map.h"
#include "dataplane/support/support.h"
#include "txn/apply/apply.h"
#include "txn/command/command_topic.h"

struct dispatch;

struct dispatch_limits {
    uint32_t listed_max;  // keys that are ready, of a topic and shard
    size_t size_max;      // of the keys in each state, of the node
    uint32_t parked_max;  // failed effects that the node remembers: a power of two, 8 at least
    uint32_t slice;       // records that a walk looks at in one go
    uint64_t backoff_ns;  // after the first failure
};
#define DISPATCH_LIMITS ((struct dispatch_limits){4096, 16 << 20, 2 << 20, 256, 1000000000})

struct dispatch_config {
    const struct env *env;  // sends to this node too
    struct heap *timers;    // fired between the turns of the table
    struct replica_table *table;
    struct apply *apply;
    const struct shard_map *map;
    struct command_topic (*settings)(void *ctx, uint32_t keyspace, uint32_t topic);
    void *ctx;
    struct dispatch_limits limits;
    const struct support *support;           // tells which gateways have stopped answering
    uint64_t (*catalog_version)(void *ctx);  // that `settings` reflects; NULL = always current
};

struct dispatch *dispatch_create(const struct dispatch_config *config);
// NULL is allowed.
void dispatch_destroy(struct dispatch *self);
// Takes a PEER_TAKE. STATUS_CORRUPT.
NODISCARD enum status dispatch_on_take(struct dispatch *self, struct node_id from,
                                       struct slice body);
// Drops what is known of a shard: it has another leader, or acts that were noted missed its log.
void dispatch_forget(struct dispatch *self, struct shard_id shard);

// --- For requests at a shard's leader ---

// Counts the failures among verified acts, and writes their log entry. Safe to repeat, as it must
// be if the writer ends with STATUS_NOT_CACHED.
void dispatch_entry(struct dispatch *self, struct shard_id shard, struct slice acts,
                    struct codec_writer *w);
// Notes the acts, once that entry is proposed.
void dispatch_note(struct dispatch *self, struct shard_id shard, struct slice acts);
// Returns whether the topic settings here are at least as new as this catalog version.
bool dispatch_has_catalog(const struct dispatch *self, uint64_t version);
// Returns the bytes of the listed keys and the remembered failures.
size_t dispatch_memory_size(const struct dispatch *self);
// Checks that a message may be added to a topic. STATUS_NOT_FOUND: it was deleted.
// STATUS_UNAVAILABLE: it is closed, or the catalog here is too old to tell.
NODISCARD enum status dispatch_check_topic(struct dispatch *self, struct shard_id shard,
                                           uint32_t keyspace, uint32_t id);
// Checks the emits of a verified commit likewise.
// STATUS_RESOURCE_EXHAUSTED: the shard has passed a topic's bytes_max.
NODISCARD enum status dispatch_check_emits(struct dispatch *self, struct shard_id shard,
                                           struct slice commit);
// Writes a page of the tally. STATUS_CORRUPT, STATUS_IO, STATUS_UNAVAILABLE.
NODISCARD enum status dispatch_tally(struct dispatch *self, const struct shard_descriptor *shard,
                                     const struct command_outbox *request, struct codec_writer *w);
