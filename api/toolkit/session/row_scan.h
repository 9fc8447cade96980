// SPDX-License-Identifier: Apache-2.0
// row_scan.h - reads a keyspace's rows in key order, and resumes after a node failure.
// Invariants: no row is returned twice. The empty key is never returned.
// Ownership:  the caller ends a scan with row_scan_deinit. It borrows the session and the bounds.
// Thread:     one.
// See:        tests/cluster/backup/backup_test.py
#pragma once

#include "api/toolkit/session/session.h"

struct row_scan {
    const struct session *session;  // in its keyspace
    // The caller may set these before the first row.
    uint64_t at;  // 0 = each page has the newest rows
    struct slice start;
    struct slice end;
    bool has_home_state;
    // Private.
    bool omits_values;
    struct lc_scan *scan;
    struct buf after;
};

// Begins after that key, or at `start` if it is empty.
void row_scan_init(struct row_scan *self, const struct session *session, struct slice after);
void row_scan_deinit(struct row_scan *self);
// *out is valid until the next call, and NULL after the last row.
NODISCARD enum status row_scan_next(struct row_scan *self, const struct lc_row **out,
                                    struct err *err);
// Applies from the next row on, and ends the view of the current one. A scan without values is not
// retried, so that the caller can fall back to one with them.
void row_scan_omit_values(struct row_scan *self, bool omits);
// Returns to `start`.
void row_scan_rewind(struct row_scan *self);

// Returns whether to retry a read that was first sent at begin_ns, and pauses if so.
bool row_scan_retries(enum status st, uint64_t begin_ns);
