// SPDX-License-Identifier: Apache-2.0
// gateway_full.h - the shards that have refused a prepare for lack of disk space.
// Invariants: the table only changes the order of prepares; a shard makes every refusal.
// Ownership:  the gateway owns the table.
// Thread:     the shard loop.
// See:        docs/internals/protocols/transactions.md "Full disks";
//             tests/unit/txn/gateway/gateway_full_test.c
#pragma once

#include "txn/gateway/gateway_internal.h"

// Makes a new attempt begin with a part that is likely to get NO_SPACE, if there is one.
void gateway__full_begin(struct gateway_txn *txn);
// Records that a part was prepared, or got NO_SPACE.
void gateway__full_note(const struct gateway_member *member, bool is_refused);
void gateway__full_clear(struct gateway *self);
