// SPDX-License-Identifier: Apache-2.0
// lightcone_homes.h - liblightcone: active-active keyspaces.
// Invariants: lc_keyspace resolves a bare name such as "carts" once per client, to the home in
//             lc_config.region, or else the one nearest to its first node. Another client may
//             choose another home. So your own transaction ids, lc_txn_status, session tokens and
//             watch positions are INVALID_ARGUMENT until lc_keyspace has been given the full name.
// Ownership:  concurrent values live as long as the row's value.
// Thread:     any; no function blocks.
// See:        docs/how-to/active-active.md
#pragma once

#include "api/client/lightcone.h"

// Returns the full name, such as "carts@eu", of a home that lc_keyspace has returned. It lives as
// long as the client. Returns NULL for an ordinary keyspace.
const char *lc_keyspace_home(struct lc_client *self, uint32_t keyspace);

// A value that was written concurrently with a row's own.
struct lc_other {
    struct slice value;
    enum lc_merge_type type;  // 0 = plain
    struct slice home;        // the region of the home that wrote it
    uint64_t timestamp;       // of the commit in that home
};

enum { LC_OTHERS_MAX = 64 };

// Returns the number of concurrent values, and stores up to `capacity` of them, newest first. Takes
// any row that was read, scanned or watched, or a copy whose `value` is unchanged.
uint32_t lc_row_others(const struct lc_row *row, struct lc_other *out, uint32_t capacity);

// Returns whether a counter is a stock. Takes a row that was scanned or watched, or such a copy.
bool lc_row_is_stock(const struct lc_row *row);

// If a commit failed because its home could not take enough of a stock, returns the amount that
// other homes hold. Otherwise returns 0.
uint64_t lc_result_stock_elsewhere(const struct lc_result *result);
