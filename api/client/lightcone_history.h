// SPDX-License-Identifier: Apache-2.0
// lightcone_history.h - liblightcone: the versions of a key, and who wrote them.
// Invariants: versions are visited from the newest to the oldest.
// Ownership:  notes are copied. Writers live as long as their change or version.
// Thread:     as for the commit, transaction or watch. lc_history waits.
// See:        docs/how-to/ledger.md
#pragma once

#include "api/client/lightcone_stream.h"
#include "api/client/lightcone_txn.h"

// --- Notes ---

// Like lc_commit and lc_commit_wait, with a note of up to 128 bytes of UTF-8; NULL = none.
NODISCARD enum status lc_commit_noted(struct lc_client *self, const struct lc_commit *commit,
                                      const char *note, const struct lc_call *call);
NODISCARD enum status lc_commit_noted_wait(struct lc_client *self, const struct lc_commit *commit,
                                           const char *note, uint32_t timeout_ms,
                                           struct lc_reply *out);
// Sets the note of the transaction's commit; NULL = none. With lc_txn_run, call it in the body.
void lc_txn_set_note(struct lc_txn *self, const char *note);

// --- Writers ---

struct lc_writer {
    uint8_t txn[LC_TXN_ID_SIZE];  // all zero = further writers that were not recorded
    struct slice user;            // authenticated; empty without TLS
    struct slice note;            // the caller's own claim; may contain control characters
};

// Empty if the writer is unknown. Merges that commit at one timestamp give several.
struct lc_writers {
    const struct lc_writer *items;
    uint32_t count;
};

// Returns the writers of items[index] of the latest lc_watch_next. Needs LC_WATCH_WRITERS.
struct lc_writers lc_watch_writers(const struct lc_watch *self, uint32_t index);

// --- History ---

struct lc_history_options {
    uint32_t keyspace;
    struct slice key;
    uint64_t before;      // only versions below this timestamp; 0 = all
    uint32_t timeout_ms;  // of each page; 0 = the client's
};

// Gets a version, which lives until it returns. Not found = deleted. Returns false to stop.
typedef bool (*lc_version_fn)(void *ctx, const struct lc_row *row, struct lc_writers writers);

// Visits the retained versions of a key, newest first, on the caller's thread.
NODISCARD enum status lc_history(struct lc_client *self, const struct lc_history_options *options,
                                 lc_version_fn visit, void *ctx, struct err *err);
