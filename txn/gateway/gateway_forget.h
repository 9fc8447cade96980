// SPDX-License-Identifier: Apache-2.0
// gateway_forget.h - cleans up committed records that never got their FORGET.
// Invariants: a record is forgotten only after every shard of its keyspace has resolved all
//             transactions that were prepared at or before its commit timestamp.
// Ownership:  the gateway owns the waiting records.
// Thread:     the shard loop.
// See:        docs/internals/protocols/transactions.md "Dropping records";
//             tests/unit/txn/gateway/gateway_forget_test.c; tests/sim/forget_test.c
#pragma once

#include "txn/gateway/gateway.h"

uint64_t gateway__forget_deadline(const struct gateway *self);
void gateway__forget_on_time(struct gateway *self);
void gateway__forget_close(struct gateway *self);
