// SPDX-License-Identifier: Apache-2.0
// The invariants of states.
#include "txn/crdt/crdt.h"
#include "txn/crdt/crdt_internal.h"

const char *crdt_violation(const struct crdt *self) {
    for (uint32_t i = 0; i < self->item_count; i++) {
        const struct crdt_item *item = &self->items[i];
        if (item->home >= SHARD_HOME_NUMBERS || crdt__is_counter(item->type)) {
            return "an item has an invalid home or type";
        }
        if (i > 0 && crdt__item_order(item - 1, item) >= 0) { return "items are out of order"; }
    }
    for (uint32_t i = 0; i < self->share_count; i++) {
        const struct crdt_share *share = &self->shares[i];
        if (share->home >= SHARD_HOME_NUMBERS || !crdt__is_counter(share->type)) {
            return "a share has an invalid home or type";
        }
        if (hlc_before(share->ts, share->base_ts)) { return "a share is older than its base"; }
        if (i > 0 && crdt__share_order(share - 1, share) >= 0) { return "shares are out of order"; }
    }
    return NULL;
}
