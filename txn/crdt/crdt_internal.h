// SPDX-License-Identifier: Apache-2.0
// crdt_internal.h - operations on the entries of a state.
// Invariants: callers keep the entries in order.
// Ownership:  as crdt.h.
// Thread:     pure.
// See:        txn/crdt/README.md
#pragma once

#include "txn/crdt/crdt.h"

static inline bool crdt__is_set(uint32_t type) {
    return type == COMMAND_MERGE_SET || type == COMMAND_MERGE_GROW_SET;
}

static inline bool crdt__is_counter(uint32_t type) {
    return type == COMMAND_MERGE_COUNTER || type == COMMAND_MERGE_GROW_COUNTER ||
           type == CRDT_STOCK;
}

static inline bool crdt__is_dead(const struct crdt_share *share) {
    return !hlc_before(share->base_ts, share->ts);
}

int crdt__item_order(const struct crdt_item *a, const struct crdt_item *b);
int crdt__share_order(const struct crdt_share *a, const struct crdt_share *b);
void crdt__insert_item(struct crdt *self, uint32_t at, const struct crdt_item *item);
void crdt__insert_share(struct crdt *self, uint32_t at, const struct crdt_share *share);
// Removes a home's dead shares. Returns whether it had any.
bool crdt__drop_dead(struct crdt *self, uint32_t home);

// Returns the newest live entry; its timestamp is zero if there is none. A share has no data.
struct crdt_item crdt__newest(const struct crdt *self);
// Returns the value that an entry belongs to. A counter or set is written to `w`, which is empty.
struct crdt_value crdt__render(const struct crdt *self, const struct crdt_item *entry,
                               struct codec_writer *w);
