// SPDX-License-Identifier: Apache-2.0
// homes.h - the homes that a client uses, and the concurrent values of its rows.
// Invariants: at most one home of an active-active keyspace is ever chosen for its bare name.
// Ownership:  the client owns its homes until it is closed.
// Thread:     any; the functions take the client's mutex.
// See:        api/client/lightcone_homes.h
#pragma once

#include "api/client/client_internal.h"
#include "api/client/lightcone_homes.h"
#include "api/proto/lightcone.fields.h"
#include "dataplane/shard/shard_home.h"

#define LC_NEEDS_HOME(what) \
    what " is valid in one home only: call lc_keyspace with the home's full name, NAME@REGION"
#define LC_TXN_NEEDS_HOME   LC_NEEDS_HOME("a transaction id")
#define LC_TOKEN_NEEDS_HOME LC_NEEDS_HOME("a session token")

// ReadRow and Change use the same numbers.
enum { LC_FIELD_OTHERS = PB_SCAN_ROW_OTHERS, LC_FIELD_STOCK = PB_SCAN_ROW_STOCK };

// Records that the application has asked for a keyspace by its full name.
void lc__home_named(struct lc_client *self, uint32_t keyspace, const char *name);
// Returns the home chosen for a bare name if the cached map has it, or 0.
uint32_t lc__home_cached(struct lc_client *self, const char *name);
// Resolves a bare name, and may block. *out_id is 0 if the map has no homes of that name.
NODISCARD enum status lc__home_choose(struct lc_client *self, const char *name,
                                      const Lightcone__V1__MapGetResponse *map, uint32_t *out_id,
                                      struct err *err);
void lc__homes_free(struct lc_client *self);

// Returns whether the application knows this keyspace only by a bare name.
bool lc__home_is_implicit(struct lc_client *self, uint32_t keyspace);
// Returns whether a read of such a keyspace uses a token that may come from another home.
bool lc__home_rejects_token(struct lc_client *self, uint32_t keyspace,
                            enum lc_consistency consistency, uint64_t at_least);
// INVALID_ARGUMENT for a home.
NODISCARD enum status lc__home_check_lock(uint32_t keyspace, struct err *err);

// Attaches the concurrent values in the message that the row was decoded from. CORRUPT.
NODISCARD enum status lc__row_set_others(struct lc_row *row, struct slice message);
// Rows of a home never expire, so a range of expiry times in 1970 stands for the size of the tail:
// the part of the message after the value.
#define LC_TAIL_BASE UINT32_C(0xff000000)
static inline bool lc__row_has_tail(const struct lc_row *row) {
    return row->end_low > LC_TAIL_BASE && row->end_high == 0;
}
// Returns the row's value and the bytes after it that a deep copy must include.
static inline struct slice lc__row_bytes(const struct lc_row *row) {
    const size_t tail = lc__row_has_tail(row) ? row->end_low - LC_TAIL_BASE : 0;
    return slice_make(row->value.data, row->value.size + tail);
}
