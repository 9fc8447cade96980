// SPDX-License-Identifier: Apache-2.0
// Local writes. The check runs when a commit or prepare is evaluated; applying cannot fail.
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "txn/crdt/crdt_internal.h"

#include <string.h>

static uint8_t type_of(const struct command_merge *merge) {
    return merge->has_min ? CRDT_STOCK : (uint8_t)merge->type;
}

static bool ignores_type(const struct crdt_write *write) {
    return write->kind != COMMAND_MERGE || command_merge_replaces(&write->merge);
}

static bool overwrites(const struct crdt_write *write) {
    return ignores_type(write) || write->merge.type == COMMAND_MERGE_REGISTER;
}

// --- Counters ---

// Returns the writer's share as it is, or a new one, and its position.
static struct crdt_share own_share(const struct crdt *self, const struct crdt_write *write,
                                   uint32_t *out_at) {
    const struct crdt_share fresh = {
        .type = type_of(&write->merge), .home = (uint8_t)write->home, .base_ts = HLC_MAX};
    uint32_t at = 0;
    ARRAY_LOWER_BOUND(at, self->share_count, crdt__share_order(&self->shares[at], &fresh) < 0);
    *out_at = at;
    const bool exists = at < self->share_count && crdt__share_order(&self->shares[at], &fresh) == 0;
    return exists ? self->shares[at] : fresh;
}

static int64_t transfer_size(const struct crdt *self, const struct crdt_write *write) {
    const int64_t rights = crdt_rights(self, write->home, write->merge.inherited);
    const int64_t wanted = write->merge.amount > rights / 2 ? write->merge.amount : rights / 2;
    return wanted < rights ? wanted : rights;
}

static void change_share(const struct crdt *self, const struct crdt_write *write,
                         struct crdt_share *share) {
    const struct command_merge *merge = &write->merge;
    share->ts = hlc_larger(share->ts, write->ts);
    share->base_ts = hlc_smaller(share->base_ts, (struct hlc_ts){write->ts.v - 1});
    if (merge->home_op == COMMAND_HOME_LOAN) {
        share->amounts[merge->homes] += transfer_size(self, write);
        return;
    }
    share->amounts[write->home] += merge->amount;
    if (merge->amount <= 0) { return; }
    const uint32_t others = merge->homes & ~(1U << write->home);
    const int64_t part = merge->amount / (__builtin_popcount(others) + 1);
    for (uint32_t to = 0; to < SHARD_HOME_NUMBERS; to++) {
        if ((others >> to & 1) != 0) { share->amounts[to] += part; }
    }
}

int64_t crdt_sum_after(const struct crdt *self, const struct command_merge *merge) {
    return merge->amount + (merge->resets ? 0 : crdt_sum(self, type_of(merge)));
}

// --- Checks ---

void crdt_pending_add(struct crdt_pending *self, const struct command_merge *merge) {
    *(merge->amount < 0 ? &self->down : &self->up) += merge->amount;
    self->size += merge->element.size + CRDT_ITEM_OVERHEAD;
}

static bool is_in_range(__int128_t amount) {
    return amount >= -CRDT_AMOUNT_MAX && amount <= CRDT_AMOUNT_MAX;
}

static bool counter_fits(const struct crdt *self, const struct crdt_write *write,
                         const struct crdt_pending *pending) {
    if (!is_in_range(write->merge.amount)) { return false; }
    uint32_t at;
    struct crdt_share share = own_share(self, write, &at);
    change_share(self, write, &share);
    for (uint32_t i = 0; i < SHARD_HOME_NUMBERS; i++) {
        if (!is_in_range(share.amounts[i])) { return false; }
    }
    const int64_t sum = share.amounts[write->home];
    return is_in_range(sum + pending->up) && is_in_range(sum + pending->down);
}

static uint64_t assigned_size(struct slice set) {
    struct codec_reader r;
    uint64_t size = 0;
    for (codec_reader_init(&r, set); r.status == STATUS_OK && codec_remaining(&r) > 0;) {
        size += codec_get_slice(&r, COMMAND_MERGE_ELEMENT_SIZE_MAX).size + CRDT_ITEM_OVERHEAD;
    }
    return size;
}

static bool set_fits(const struct crdt *self, const struct crdt_write *write,
                     const struct crdt_pending *pending) {
    const struct command_merge *merge = &write->merge;
    if (merge->removes) { return true; }
    if (merge->assigns) { return assigned_size(merge->element) <= CRDT_HOME_SIZE_MAX; }
    uint64_t size = pending->size + merge->element.size;
    for (uint32_t i = 0; i < self->item_count; i++) {
        const struct crdt_item *item = &self->items[i];
        if (item->home != write->home) { continue; }
        if (item->type == merge->type && slice_equal(item->data, merge->element)) { return true; }
        size += item->data.size + CRDT_ITEM_OVERHEAD;
    }
    return size <= CRDT_HOME_SIZE_MAX;
}

static bool fits(const struct crdt *self, const struct crdt_write *write,
                 const struct crdt_pending *pending) {
    if (write->kind != COMMAND_MERGE) { return write->value.size <= CRDT_HOME_SIZE_MAX; }
    if (crdt__is_set(write->merge.type)) { return set_fits(self, write, pending); }
    if (crdt__is_counter(write->merge.type)) { return counter_fits(self, write, pending); }
    return write->merge.element.size <= CRDT_HOME_SIZE_MAX;
}

static enum status check_type(const struct crdt *self, const struct crdt_write *write,
                              enum command_rejection *out_why) {
    const struct crdt_item newest = crdt__newest(self);
    const uint8_t type = type_of(&write->merge);
    // Whatever hides a stock, it can still be emptied, and then deleted.
    if (newest.ts.v == 0 || newest.type == type ||
        (type == CRDT_STOCK && crdt_sum(self, CRDT_STOCK) > 0)) {
        return STATUS_OK;
    }
    *out_why = COMMAND_REJECTED_TYPE;
    if (newest.type == CRDT_STOCK && type == COMMAND_MERGE_COUNTER) {
        *out_why = COMMAND_REJECTED_IS_STOCK;
    } else if (newest.type == COMMAND_MERGE_COUNTER && type == CRDT_STOCK) {
        *out_why = COMMAND_REJECTED_NO_STOCK;
    }
    return STATUS_FAILED_PRECONDITION;
}

static enum status check_rights(const struct crdt *self, const struct crdt_write *write) {
    const struct command_merge *merge = &write->merge;
    const int64_t rights = crdt_rights(self, write->home, write->merge.inherited);
    if (merge->home_op == COMMAND_HOME_LOAN) {
        const bool is_repeat = crdt_given(self, write->home, merge->homes) != merge->min;
        return rights > 0 && merge->homes != write->home && !is_repeat ? STATUS_OK
                                                                       : STATUS_CONDITION_FAILED;
    }
    if (crdt_sum_after(self, merge) < 0) { return STATUS_CONDITION_FAILED; }
    // A gateway with an old catalog omits inherited rights, so the rest can look negative.
    if (merge->amount >= 0 || rights + merge->amount >= 0) { return STATUS_OK; }
    return merge->home_op == COMMAND_HOME_STOCK ? STATUS_ABORTED_RETRY : STATUS_CONDITION_FAILED;
}

// A stock is negative if a restored home has brought decrements of a share that was deleted or
// spent again.
static bool may_be_sold(const struct crdt *self, const struct crdt_write *write) {
    ASSERT_IF(write->frozen != 0, write->kind == COMMAND_DELETE);
    const int64_t sum = crdt_sum(self, CRDT_STOCK);
    return sum > 0 && sum > crdt_rights(self, write->home, write->frozen ^ 1U << write->home);
}

enum status crdt_check(const struct crdt *self, const struct crdt_write *write,
                       const struct crdt_pending *pending, enum command_rejection *out_why) {
    static const struct crdt empty;
    if (!ignores_type(write) && check_type(self, write, out_why) != STATUS_OK) {
        return STATUS_FAILED_PRECONDITION;
    }
    if (overwrites(write)) {
        if (may_be_sold(self, write)) {
            *out_why = COMMAND_REJECTED_STOCK_LEFT;
            return STATUS_FAILED_PRECONDITION;
        }
        self = &empty;
    }
    if (!fits(self, write, pending)) {
        *out_why = COMMAND_REJECTED_HOME_LIMIT;
        return STATUS_FAILED_PRECONDITION;
    }
    return write->merge.has_min ? check_rights(self, write) : STATUS_OK;
}

// --- Effects ---

static void clear(struct crdt *self, uint32_t own) {
    self->item_count = 0;
    for (uint32_t i = 0; i < self->share_count; i++) {
        struct crdt_share *share = &self->shares[i];
        share->base_ts = share->ts;
        memcpy(share->base, share->amounts, sizeof(share->base));
    }
    (void)crdt__drop_dead(self, own);
    ASSERT(crdt__newest(self).ts.v == 0);
    ASSERT(crdt_sum(self, CRDT_STOCK) == 0);
}

// Replaces the writer's own entry for the same data.
static void add_item(struct crdt *self, const struct crdt_write *write, struct slice data) {
    struct crdt_item item = {(uint8_t)write->merge.type, (uint8_t)write->home, HLC_ZERO, data};
    uint32_t at = 0;
    ARRAY_LOWER_BOUND(at, self->item_count, crdt__item_order(&self->items[at], &item) < 0);
    item.ts = HLC_MAX;
    if (at == self->item_count || crdt__item_order(&self->items[at], &item) > 0) {
        item.ts = write->ts;
        crdt__insert_item(self, at, &item);
    } else {
        self->items[at].ts = hlc_larger(self->items[at].ts, write->ts);
    }
}

static void remove_element(struct crdt *self, const struct crdt_write *write) {
    const uint32_t count = self->item_count;
    self->item_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct crdt_item item = self->items[i];
        if (item.type != write->merge.type || !slice_equal(item.data, write->merge.element)) {
            self->items[self->item_count++] = item;
        }
    }
    add_item(self, write, SLICE_EMPTY);
}

static void assign_set(struct crdt *self, const struct crdt_write *write) {
    struct codec_reader r;
    add_item(self, write, SLICE_EMPTY);
    codec_reader_init(&r, write->merge.element);
    while (r.status == STATUS_OK && codec_remaining(&r) > 0) {
        add_item(self, write, codec_get_slice(&r, COMMAND_MERGE_ELEMENT_SIZE_MAX));
    }
}

static void change_counter(struct crdt *self, const struct crdt_write *write) {
    uint32_t at;
    struct crdt_share share = own_share(self, write, &at);
    if (share.ts.v == 0) { crdt__insert_share(self, at, &share); }
    change_share(self, write, &share);
    ASSERT(!crdt__is_dead(&share));
    self->shares[at] = share;
}

void crdt_apply(struct crdt *self, const struct crdt_write *write) {
    const struct command_merge *merge = &write->merge;
    ASSERT(write->home < SHARD_HOME_NUMBERS);
    ASSERT(write->ts.v != 0);
    ASSERT(merge->home_op != COMMAND_HOME_JOIN);
    const struct hlc_ts latest = hlc_larger(self->news.of[write->home], write->ts);
    self->news = (struct crdt_vector){0};
    self->news.of[write->home] = latest;
    if (overwrites(write)) { clear(self, write->home); }
    if (write->kind == COMMAND_DELETE) { return; }
    if (write->kind == COMMAND_PUT) {
        add_item(self, write, write->value);
    } else if (crdt__is_counter(merge->type)) {
        change_counter(self, write);
    } else if (merge->removes) {
        remove_element(self, write);
    } else if (merge->assigns && crdt__is_set(merge->type)) {
        assign_set(self, write);
    } else {
        add_item(self, write, merge->element);
    }
}
