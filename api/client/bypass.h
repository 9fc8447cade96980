// SPDX-License-Identifier: Apache-2.0
// bypass.h - notices writes that the body of lc_txn_run makes outside its transaction.
// Thread:     a scope belongs to the thread that runs the body. Other threads' writes go unnoticed.
// See:        docs/how-to/write-a-client.md, "Run a transaction"
#pragma once

#include "api/client/lightcone_txn.h"
#include "dataplane/base/bytes.h"

// One run of a body. The lists stay empty in a scope that was never entered.
struct lc_scope {
    struct lc_client *client;
    uint32_t keyspace;
    struct lc_scope *outer;
    bool is_open;
    struct buf reads;    // spans of keys, like the next two
    struct buf writes;   // that bypassed the transaction
    struct buf own;      // the transaction's writes, if it is nested
    bool has_mutations;  // of its own, including messages
    // The latest scan.
    size_t scan_at;  // in `reads`
    bool is_reverse;
    struct buf page;  // its keys, each after its size
};

void lc__scope_init(struct lc_scope *self, struct lc_client *client, uint32_t keyspace);
void lc__scope_deinit(struct lc_scope *self);
void lc__scope_enter(struct lc_scope *self);
void lc__scope_leave(struct lc_scope *self);

void lc__scope_read(struct lc_scope *self, struct slice key);
void lc__scope_scan(struct lc_scope *self, const struct lc_txn_scan *scan,
                    const struct lc_result *page);
// Shortens the latest scan to its first rows.
void lc__scope_scan_used(struct lc_scope *self, uint32_t rows);
void lc__scope_write(struct lc_scope *self, const struct lc_mutation *mutations, uint32_t count);

// Warns if this thread is running a body.
void lc__bypass_warn(void);
// Reports a scope's own writes to the bodies that this thread is running. Warns if there are any.
void lc__scope_report(const struct lc_scope *self, bool is_committed);
// The same for a commit.
void lc__bypass_report(struct lc_client *client, const struct lc_commit *commit, bool is_committed);
// After a conflict: if the body itself has changed what it read, replaces the reply with an error
// that says so, and returns true.
bool lc__scope_blame(const struct lc_scope *self, struct lc_reply *reply);

// Like lc_commit_noted, but reports nothing.
NODISCARD enum status lc__commit_start(struct lc_client *self, const struct lc_commit *commit,
                                       const char *note, const struct lc_call *call);
// Like lc_commit_wait, for the library's own writes, which are never reported.
NODISCARD enum status lc__commit_own_wait(struct lc_client *self, const struct lc_commit *commit,
                                          uint32_t timeout_ms, struct lc_reply *out);
