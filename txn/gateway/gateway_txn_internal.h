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

// --- Leftover records ---
// Cleans up committed records that never got their FORGET.
// Invariants: a record is forgotten only after every shard of its keyspace has resolved all
//             transactions that were prepared at or before its commit timestamp.
// Ownership:  the gateway owns the waiting records.

uint64_t gateway__forget_deadline(const struct gateway *self);
void gateway__forget_on_time(struct gateway *self);
void gateway__forget_close(struct gateway *self);
