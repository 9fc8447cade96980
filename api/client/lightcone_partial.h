// SPDX-License-Identifier: Apache-2.0
// lightcone_partial.h - liblightcone: reads and scans that return what is reachable.
// Invariants: all rows come from one snapshot. A key that could not be read has no row at all, so
//             it cannot be mistaken for a key that does not exist. Transactions are never partial.
// Ownership:  the caller frees a reply and closes a scan; rows and ranges belong to those.
// Thread:     the calls block, so they must not be made from a callback.
// See:        docs/tutorial/consistency.md
#pragma once

#include "api/client/lightcone.h"

// A key range that could not be read. It may or may not contain rows.
struct lc_missing {
    struct slice start;  // inclusive; empty = from the beginning
    struct slice end;    // exclusive; empty = to the end
    uint64_t shard;      // 0 = unknown
    enum status status;
    struct slice message;
};

struct lc_partial_read {
    struct lc_read read;
    uint32_t timeout_ms;        // 0 = the client's
    uint32_t shard_timeout_ms;  // how long to wait for a shard; 0 = 3000
};

struct lc_partial_reply {
    const struct lc_row *const *rows;  // one per key; NULL = the key is in a missing range
    const struct lc_missing *missing;
    uint32_t missing_count;
    struct lc_certificate certificate;  // zero if all keys are missing
};

// Returns OK even if some or all keys are missing.
NODISCARD enum status lc_read_partial(struct lc_client *self, const struct lc_partial_read *read,
                                      struct lc_partial_reply **out_reply, struct err *err);
// NULL is allowed.
void lc_partial_reply_free(struct lc_partial_reply *reply);

struct lc_partial_scan {
    struct lc_scan_options scan;  // one_snapshot is implied
    uint32_t shard_timeout_ms;    // as above
    // Required. lc_scan_next calls it for each missing range, in scan order. The range is valid
    // during the call.
    void (*on_missing)(void *ctx, const struct lc_missing *missing);
    void *ctx;
};

// Like lc_scan_open.
NODISCARD enum status lc_scan_open_partial(struct lc_client *self,
                                           const struct lc_partial_scan *options,
                                           struct lc_scan **out_scan, struct err *err);
