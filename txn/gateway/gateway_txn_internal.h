// SPDX-License-Identifier: Apache-2.0
// gateway_txn_internal.h - the state that a gateway keeps across two-phase commits.
// Thread:     the shard loop.
// See:        docs/internals/protocols/transactions.md "Full disks";
//             tests/unit/txn/gateway/gateway_full_test.c;
//             docs/internals/protocols/transactions.md "Dropping records";
//             tests/unit/txn/gateway/gateway_forget_test.c; tests/sim/forget_test.c
#pragma once

#include "txn/gateway/gateway.h"
#include "txn/gateway/gateway_internal.h"

// --- Full shards ---
// The shards that have refused a prepare for lack of disk space.
// Invariants: the table only changes the order of prepares; a shard makes every refusal.
// Ownership:  the gateway owns the table.

// Makes a new attempt begin with a part that is likely to get NO_SPACE, if there is one.
void gateway__full_begin(struct gateway_txn *txn);
// Records that a part was prepared, or got NO_SPACE.
void gateway__full_note(const struct gateway_member *member, bool is_refused);
void gateway__full_clear(struct gateway *self);

// --- Watermarks ---
// Tells shards which committed records they may drop.
// Invariants: a record is forgotten only after every shard of its keyspace has resolved all
//             transactions that were prepared at or before its commit timestamp.
// Ownership:  the gateway owns the waiting requests, and each of those its leftovers.

// A shard's request, which waits until the watermark of its keyspace is known.
struct gateway_forget_request {
    struct gateway_forget_request *next;
    struct shard_id shard;
    uint32_t keyspace;
    // Legacy records that the shard may then forget. NULL = all shards get the watermark itself.
    struct gateway_leftovers *leftovers;
};

// Appends a request. Returns NULL if it must be dropped.
struct gateway_forget_request *gateway__forget_add(struct gateway *self, struct shard_id shard);
// Returns the list of the requests that are not being served.
struct gateway_forget_request *gateway__forget_waiting(const struct gateway *self);
// Writes their FORGETs. Returns false unless the watermark has reached all their commits.
bool gateway__leftovers_encode(struct codec_writer *w, const struct gateway_leftovers *self,
                               struct hlc_ts watermark);

uint64_t gateway__forget_deadline(const struct gateway *self);
void gateway__forget_on_time(struct gateway *self);
void gateway__forget_close(struct gateway *self);
