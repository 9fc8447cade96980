// SPDX-License-Identifier: Apache-2.0
// Turns entries into values, in the formats of ordinary keyspaces.
#include "dataplane/base/assert.h"
#include "txn/crdt/crdt.h"
#include "txn/crdt/crdt_internal.h"

#include <inttypes.h>
#include <stdio.h>

enum { NUMBER_SIZE = 24 };

int64_t crdt_sum(const struct crdt *self, uint8_t type) {
    int64_t sum = 0;
    for (uint32_t i = 0; i < self->share_count; i++) {
        const struct crdt_share *share = &self->shares[i];
        if (share->type == type) { sum += share->amounts[share->home] - share->base[share->home]; }
    }
    return sum;
}

static int64_t own_rights(const struct crdt *self, uint32_t home) {
    int64_t rights = 0;
    for (uint32_t i = 0; i < self->share_count; i++) {
        const struct crdt_share *share = &self->shares[i];
        if (share->type != CRDT_STOCK) { continue; }
        rights += share->amounts[home] - share->base[home];
        for (uint32_t to = 0; share->home == home && to < SHARD_HOME_NUMBERS; to++) {
            if (to != home) { rights -= share->amounts[to] - share->base[to]; }
        }
    }
    return rights;
}

int64_t crdt_rights(const struct crdt *self, uint32_t home, uint32_t inherited) {
    ASSERT(home < SHARD_HOME_NUMBERS);
    ASSERT(inherited >> SHARD_HOME_NUMBERS == 0);
    int64_t rights = 0;
    for (uint32_t rest = inherited ^ 1U << home; rest != 0; rest &= rest - 1) {
        rights += own_rights(self, (uint32_t)__builtin_ctz(rest));
    }
    return rights;
}

int64_t crdt_given(const struct crdt *self, uint32_t from, uint32_t to) {
    for (uint32_t i = 0; i < self->share_count; i++) {
        const struct crdt_share *share = &self->shares[i];
        if (share->type == CRDT_STOCK && share->home == from) { return share->amounts[to]; }
    }
    return 0;
}

static bool is_older(const struct crdt_item *a, const struct crdt_item *b) {
    return hlc_equal(a->ts, b->ts) ? a->home < b->home : hlc_before(a->ts, b->ts);
}

// Finds the newest entry before `limit` whose type is not among the bits of `skipped`.
static struct crdt_item newest_before(const struct crdt *self, const struct crdt_item *limit,
                                      uint32_t skipped) {
    struct crdt_item newest = {0};
    for (uint32_t i = 0; i < self->item_count + self->share_count; i++) {
        struct crdt_item entry;
        if (i < self->item_count) {
            entry = self->items[i];
        } else {
            const struct crdt_share *share = &self->shares[i - self->item_count];
            if (crdt__is_dead(share)) { continue; }
            entry = (struct crdt_item){share->type, share->home, share->ts, SLICE_EMPTY};
        }
        if ((skipped >> entry.type & 1) == 0 && is_older(&newest, &entry) &&
            is_older(&entry, limit)) {
            newest = entry;
        }
    }
    return newest;
}

struct crdt_item crdt__newest(const struct crdt *self) {
    return newest_before(self, &(struct crdt_item){.ts = HLC_MAX}, 0);
}

static void render_set(const struct crdt *self, uint8_t type, struct codec_writer *w) {
    struct slice last = SLICE_EMPTY;
    for (uint32_t i = 0; i < self->item_count; i++) {
        const struct crdt_item *item = &self->items[i];
        if (item->type != type || slice_equal(item->data, last)) { continue; }
        codec_put_slice(w, item->data);
        last = item->data;
    }
}

struct crdt_value crdt__render(const struct crdt *self, const struct crdt_item *entry,
                               struct codec_writer *w) {
    struct crdt_value out = {entry->type == CRDT_STOCK ? COMMAND_MERGE_COUNTER : entry->type,
                             entry->home, entry->ts, entry->data};
    if (crdt__is_counter(entry->type)) {
        char text[NUMBER_SIZE];
        (void)snprintf(text, sizeof(text), "%" PRId64, crdt_sum(self, entry->type));
        codec_put_raw(w, slice_from_string(text));
        out.value = buf_slice(w->buf);
    } else if (crdt__is_set(entry->type)) {
        render_set(self, entry->type, w);
        out.value = buf_slice(w->buf);
    }
    return out;
}

enum status crdt_each_other(const struct command_row *row,
                            void (*visit)(void *ctx, const struct crdt_value *other), void *ctx) {
    if (row->meta.size == 0) { return STATUS_OK; }
    struct crdt state;
    struct buf scratch;
    buf_init(&scratch, SHARD_VALUE_SIZE_MAX);
    enum status st = crdt_from_row(row, 0, &state);
    struct crdt_item entry = crdt__newest(&state);
    uint32_t rendered = 0;  // the types whose entries make one value together
    while (st == STATUS_OK) {
        if (crdt__is_set(entry.type) || crdt__is_counter(entry.type)) {
            rendered |= 1U << entry.type;
        }
        entry = newest_before(&state, &entry, rendered);
        if (entry.ts.v == 0) { break; }
        struct codec_writer w = codec_rewrite(&scratch);
        const struct crdt_value other = crdt__render(&state, &entry, &w);
        st = w.status;
        if (st == STATUS_OK) { visit(ctx, &other); }
    }
    buf_deinit(&scratch);
    crdt_deinit(&state);
    return st;
}

bool crdt_is_stock(const struct command_row *row) {
    if (row->meta.size == 0 || row->type != COMMAND_MERGE_COUNTER) { return false; }
    struct crdt state;
    const bool is_stock =
        crdt_from_row(row, 0, &state) == STATUS_OK && crdt__newest(&state).type == CRDT_STOCK;
    crdt_deinit(&state);
    return is_stock;
}
