// SPDX-License-Identifier: Apache-2.0
// Joins two states in one pass over their sorted entries.
//   join: receiver's vector | sender's vector | news | entries
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "txn/crdt/crdt_internal.h"

#include <string.h>

struct joining {
    const struct crdt *sides[2];
    const struct crdt_vector *vectors[2];
    struct crdt result;
    bool changed;  // the result differs from the first side
};

// Decides on an entry that only one side has: the other has removed it, or has yet to see it.
static bool survives(struct joining *self, int side, uint8_t home, struct hlc_ts ts) {
    const bool unseen = hlc_before(self->vectors[1 - side]->of[home], ts);
    self->changed |= unseen == (side == 1);
    return unseen;
}

static void join_items(struct joining *self) {
    const struct crdt *x = self->sides[0];
    const struct crdt *y = self->sides[1];
    for (uint32_t i = 0, k = 0; i < x->item_count || k < y->item_count;) {
        int order = (i == x->item_count) - (k == y->item_count);
        if (order == 0) { order = crdt__item_order(&x->items[i], &y->items[k]); }
        const struct crdt_item *item = order <= 0 ? &x->items[i] : &y->items[k];
        if (order == 0 || survives(self, order > 0, item->home, item->ts)) {
            crdt__insert_item(&self->result, self->result.item_count, item);
        }
        i += order <= 0;
        k += order >= 0;
    }
}

static struct crdt_share join_share(struct joining *self, const struct crdt_share *x,
                                    const struct crdt_share *y) {
    ASSERT(crdt__share_order(x, y) == 0);
    const bool is_newer = hlc_before(x->ts, y->ts);
    const struct crdt_share *older = is_newer ? x : y;
    struct crdt_share share = is_newer ? *y : *x;
    if (hlc_before(share.base_ts, older->base_ts)) {
        share.base_ts = older->base_ts;
        memcpy(share.base, older->base, sizeof(share.base));
    }
    ASSERT(!hlc_before(share.ts, share.base_ts));
    self->changed |= is_newer || !hlc_equal(share.base_ts, x->base_ts);
    return share;
}

static void join_shares(struct joining *self) {
    const struct crdt *x = self->sides[0];
    const struct crdt *y = self->sides[1];
    for (uint32_t i = 0, k = 0; i < x->share_count || k < y->share_count;) {
        int order = (i == x->share_count) - (k == y->share_count);
        if (order == 0) { order = crdt__share_order(&x->shares[i], &y->shares[k]); }
        struct crdt_share share = order <= 0 ? x->shares[i] : y->shares[k];
        if (order == 0) { share = join_share(self, &x->shares[i], &y->shares[k]); }
        if (order == 0 || survives(self, order > 0, share.home, share.ts)) {
            crdt__insert_share(&self->result, self->result.share_count, &share);
        }
        i += order <= 0;
        k += order >= 0;
    }
}

bool crdt_join_states(struct crdt *self, const struct crdt_vector *vector, const struct crdt *other,
                      const struct crdt_vector *other_vector) {
    struct joining joining = {.sides = {self, other}, .vectors = {vector, other_vector}};
    join_items(&joining);
    join_shares(&joining);
    ASSERT_IF(!joining.changed, joining.result.item_count == self->item_count);
    ASSERT_IF(!joining.changed, joining.result.share_count == self->share_count);
    crdt_deinit(self);
    *self = joining.result;
    return joining.changed;
}

void crdt_join_encode(struct codec_writer *w, const struct crdt_join *self) {
    crdt_vector_encode(w, &self->receiver);
    crdt_vector_encode(w, &self->sender);
    crdt_vector_encode(w, &self->news);
    codec_put_raw(w, self->state);
}

enum status crdt_apply_join(struct crdt *self, struct slice encoded, uint32_t own,
                            struct hlc_ts ts) {
    struct codec_reader r;
    struct crdt_join join;
    codec_reader_init(&r, encoded);
    crdt_vector_decode(&r, &join.receiver);
    crdt_vector_decode(&r, &join.sender);
    crdt_vector_decode(&r, &join.news);
    if (r.status != STATUS_OK) { return r.status; }
    struct crdt other;
    const enum status st = crdt_decode(codec_get_raw(&r, codec_remaining(&r)), &other);
    if (st == STATUS_OK) {
        (void)crdt_join_states(self, &join.receiver, &other, &join.sender);
        self->news = join.news;
        if (crdt__drop_dead(self, own)) { self->news.of[own] = ts; }
    }
    crdt_deinit(&other);
    return st;
}

void crdt_trim(struct crdt *self, struct slice join) {
    if (join.size == 0) {
        struct crdt_item newest = crdt__newest(self);  // a register write checks its type
        newest.data = SLICE_EMPTY;
        self->item_count = 0;
        if (newest.ts.v != 0 && !crdt__is_counter(newest.type)) {
            crdt__insert_item(self, 0, &newest);
        }
        return;
    }
    // Joining the items twice is the same as joining them once. An invalid join is never applied.
    struct crdt joined = {
        .items = self->items, .item_count = self->item_count, .item_capacity = self->item_capacity};
    if (crdt_apply_join(&joined, join, 0, HLC_MAX) != STATUS_OK) { joined.item_count = 0; }
    mem_free(joined.shares);
    self->items = joined.items;
    self->item_count = joined.item_count;
    self->item_capacity = joined.item_capacity;
}
