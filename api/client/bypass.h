// SPDX-License-Identifier: Apache-2.0
// bypass.h - refuses the calls that the body of lc_txn_run makes beside its transaction.
// Thread:     the state belongs to the thread that runs the body. Other threads are not affected.
// See:        docs/how-to/write-a-client.md, "Run a transaction"
#pragma once

#include "api/client/lightcone_txn.h"

#define LC_BYPASS_TEXT                                                                           \
    "this call is inside the body of a transaction, but would not be part of that transaction: " \
    "use the body's txn, or step outside with lc_outside_transaction"

// Calls the body of lc_txn_run.
NODISCARD enum status lc__bypass_run_body(lc_txn_fn body, struct lc_txn *txn, void *ctx);

// Returns whether this thread is running a body, and so must not start any other read or write.
bool lc__bypasses(void);
// The same for a read. One that asks for a past or stale snapshot cannot be mistaken for part of
// the transaction.
bool lc__read_bypasses(enum lc_consistency consistency);

// These report the refusal, and return its status.
NODISCARD enum status lc__bypass_reply(struct lc_reply *out);
NODISCARD enum status lc__bypass_err(struct err *err);

// Like lc_commit_noted, but never refused as a bypass.
NODISCARD enum status lc__commit_start(struct lc_client *self, const struct lc_commit *commit,
                                       const char *note, const struct lc_call *call);
// Like lc_commit_wait, for the library's own writes, such as the release of a lock.
NODISCARD enum status lc__commit_own_wait(struct lc_client *self, const struct lc_commit *commit,
                                          uint32_t timeout_ms, struct lc_reply *out);
