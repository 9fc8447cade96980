// SPDX-License-Identifier: Apache-2.0
// settle.h - finds the outcome of a transaction id, and aborts the id if it has none.
// Invariants: it never sends a commit. It holds memory only while it is active.
// Ownership:  the caller owns the struct, which begins zeroed, and the call.
// Thread:     the loop.
// See:        docs/internals/protocols/transactions.md; txn/gateway/gateway_settle.c
#pragma once

#include "api/data/data_internal.h"

struct data_settle {
    bool is_active;  // read-only: the call's `done` must pass its result to data__settle_step
    // Private.
    struct txn_id txn;
    struct slice commit;  // empty for TxnStatus
    struct buf resolution;
};

// Call it just before gateway_start, with a TXN_STATUS or a COMMIT.
void data__settle_begin(struct data_settle *self, struct router_call *call, struct txn_id txn);
// Starts the next step, or calls `done` again with the result of the original call. An aborted
// commit gets STATUS_OK, with an outcome that says so.
void data__settle_step(struct data_settle *self, struct data *data, struct router_call *call,
                       const struct router_result *result);
