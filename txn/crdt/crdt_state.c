// SPDX-License-Identifier: Apache-2.0
// The encodings of a state.
//   metadata: u8 origin | [news, after a join] | items | shares
//   item:     u8 head | u64 timestamp | [slice data, unless it is the row's value]
//   share:    u8 head | u64 timestamp | varint age of the base | amounts | base
//   head:     bit 7: the data is the row's value | 3 bits type | 4 bits home
//   amounts:  varint with a bit for each nonzero one | zigzag varint of each
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "txn/crdt/crdt_internal.h"

#include <assert.h>
#include <string.h>

enum { ORIGIN_LOCAL, ORIGIN_JOIN };
enum { HEAD_IN_ROW = 0x80, TYPE_SHIFT = 4, TYPE_MASK = 7 };
static_assert((int)COMMAND_MERGE_TYPE_COUNT <= (int)CRDT_STOCK, "a type has three bits");

void crdt_deinit(struct crdt *self) {
    mem_free(self->items);
    mem_free(self->shares);
    *self = (struct crdt){0};
}

bool crdt_is_empty(const struct crdt *self) {
    return self->item_count + self->share_count == 0;
}

int crdt__item_order(const struct crdt_item *a, const struct crdt_item *b) {
    int order = a->type - b->type;
    if (order == 0) { order = slice_compare(a->data, b->data); }
    if (order == 0) { order = a->home - b->home; }
    return order != 0 ? order : hlc_before(b->ts, a->ts) - hlc_before(a->ts, b->ts);
}

int crdt__share_order(const struct crdt_share *a, const struct crdt_share *b) {
    return a->type != b->type ? a->type - b->type : a->home - b->home;
}

void crdt__insert_item(struct crdt *self, uint32_t at, const struct crdt_item *item) {
    ARRAY_RESERVE(self->items, self->item_count, self->item_capacity, 4);
    memmove(&self->items[at + 1], &self->items[at], (self->item_count++ - at) * sizeof(*item));
    self->items[at] = *item;
}

void crdt__insert_share(struct crdt *self, uint32_t at, const struct crdt_share *share) {
    ARRAY_RESERVE(self->shares, self->share_count, self->share_capacity, 3);
    memmove(&self->shares[at + 1], &self->shares[at], (self->share_count++ - at) * sizeof(*share));
    self->shares[at] = *share;
}

bool crdt__drop_dead(struct crdt *self, uint32_t home) {
    const uint32_t count = self->share_count;
    self->share_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (self->shares[i].home != home || !crdt__is_dead(&self->shares[i])) {
            self->shares[self->share_count++] = self->shares[i];
        }
    }
    return self->share_count < count;
}

// --- Encoding ---

static void put_amounts(struct codec_writer *w, const int64_t amounts[SHARD_HOME_NUMBERS]) {
    uint32_t homes = 0;
    for (uint32_t i = 0; i < SHARD_HOME_NUMBERS; i++) {
        homes |= (uint32_t)(amounts[i] != 0) << i;
    }
    codec_put_varint(w, homes);
    for (uint32_t i = 0; i < SHARD_HOME_NUMBERS; i++) {
        const uint64_t doubled = (uint64_t)amounts[i] << 1;
        if (amounts[i] != 0) { codec_put_varint(w, amounts[i] < 0 ? ~doubled : doubled); }
    }
}

// Leaves out the data of `in_row`, unless that is NULL.
static void put_entries(struct codec_writer *w, const struct crdt *self,
                        const struct crdt_item *in_row) {
    for (uint32_t i = 0; i < self->item_count; i++) {
        const struct crdt_item *item = &self->items[i];
        const bool omits = in_row != NULL && crdt__item_order(item, in_row) == 0;
        codec_put_u8(w,
                     (uint8_t)((omits ? HEAD_IN_ROW : 0) | item->type << TYPE_SHIFT | item->home));
        codec_put_u64(w, item->ts.v);
        if (!omits) { codec_put_slice(w, item->data); }
    }
    for (uint32_t i = 0; i < self->share_count; i++) {
        const struct crdt_share *share = &self->shares[i];
        codec_put_u8(w, (uint8_t)(share->type << TYPE_SHIFT | share->home));
        codec_put_u64(w, share->ts.v);
        codec_put_varint(w, share->ts.v - share->base_ts.v);
        put_amounts(w, share->amounts);
        put_amounts(w, share->base);
    }
}

void crdt_encode(struct codec_writer *w, const struct crdt *self) {
    put_entries(w, self, NULL);
}

struct command_row crdt_to_row(const struct crdt *self, uint32_t own, struct hlc_ts ts,
                               struct buf *scratch) {
    ASSERT(crdt_violation(self) == NULL);  // it could not be decoded again
    const struct crdt_item newest = crdt__newest(self);
    struct codec_writer w = codec_rewrite(scratch);
    const struct crdt_value shown = crdt__render(self, &newest, &w);
    struct command_row row = {
        .found = newest.ts.v != 0, .value = shown.value, .version = ts, .type = shown.type};
    const bool is_item = !crdt__is_set(newest.type) && !crdt__is_counter(newest.type);
    const bool is_local =
        crdt_vector_homes(&self->news) == 1U << own && hlc_equal(self->news.of[own], ts);
    const bool is_implied = is_item && self->item_count == 1 && self->share_count == 0 &&
                            newest.home == own && hlc_equal(newest.ts, ts);
    if (is_local && (is_implied || crdt_is_empty(self))) { return row; }

    const size_t start = scratch->size;
    codec_put_u8(&w, is_local ? ORIGIN_LOCAL : ORIGIN_JOIN);
    if (!is_local) { crdt_vector_encode(&w, &self->news); }
    put_entries(&w, self, is_item ? &newest : NULL);
    if (w.status != STATUS_OK) { FATAL("cannot encode a value: %s", status_text(w.status)); }
    if (!is_item) { row.value = slice_make(scratch->data, start); }
    row.meta = slice_make(scratch->data + start, scratch->size - start);
    return row;
}

// --- Decoding ---

static void get_amounts(struct codec_reader *r, int64_t out[SHARD_HOME_NUMBERS]) {
    const uint64_t homes = codec_get_varint(r);
    if (homes >> SHARD_HOME_NUMBERS != 0) { codec_fail(r); }
    for (uint32_t i = 0; i < SHARD_HOME_NUMBERS; i++) {
        if ((homes >> i & 1) == 0) { continue; }
        const uint64_t coded = codec_get_varint(r);
        if (coded == 0 || coded > 2 * CRDT_AMOUNT_MAX) { codec_fail(r); }
        out[i] = (int64_t)(coded >> 1 ^ (0 - (coded & 1)));
    }
}

static void get_share(struct codec_reader *r, const struct crdt_item *head, struct crdt *out) {
    struct crdt_share share = {.type = head->type, .home = head->home, .ts = head->ts};
    const uint32_t count = out->share_count;
    const uint64_t age = codec_get_varint(r);
    share.base_ts.v = share.ts.v - age;
    get_amounts(r, share.amounts);
    get_amounts(r, share.base);
    if (age > share.ts.v ||
        (count > 0 && crdt__share_order(&out->shares[count - 1], &share) >= 0)) {
        codec_fail(r);
    }
    crdt__insert_share(out, count, &share);
}

// `row` is NULL for entries that stand alone.
static enum status get_entries(struct codec_reader *r, const struct command_row *row,
                               struct crdt *out) {
    while (r->status == STATUS_OK && codec_remaining(r) > 0) {
        const uint8_t head = codec_get_u8(r);
        const bool in_row = (head & HEAD_IN_ROW) != 0;
        struct crdt_item item = {.type = head >> TYPE_SHIFT & TYPE_MASK,
                                 .home = head % SHARD_HOME_NUMBERS,
                                 .ts = {codec_get_u64(r)}};
        if (item.ts.v == 0 || (in_row && row == NULL)) { return STATUS_CORRUPT; }
        if (crdt__is_counter(item.type)) {
            get_share(r, &item, out);
            continue;
        }
        item.data = in_row ? row->value : codec_get_slice(r, SHARD_VALUE_SIZE_MAX);
        const uint32_t count = out->item_count;
        if (item.type >= COMMAND_MERGE_TYPE_COUNT || out->share_count > 0 ||
            (count > 0 && crdt__item_order(&out->items[count - 1], &item) >= 0)) {
            return STATUS_CORRUPT;
        }
        crdt__insert_item(out, count, &item);
    }
    return r->status;
}

enum status crdt_decode(struct slice encoded, struct crdt *out) {
    struct codec_reader r;
    codec_reader_init(&r, encoded);
    *out = (struct crdt){0};
    return get_entries(&r, NULL, out);
}

// Leaves *news as it is for a local write.
static struct codec_reader open_meta(struct slice meta, struct crdt_vector *news) {
    struct codec_reader r;
    codec_reader_init(&r, meta);
    const uint8_t origin = meta.size > 0 ? codec_get_u8(&r) : ORIGIN_LOCAL;
    if (origin == ORIGIN_JOIN) { crdt_vector_decode(&r, news); }
    if (origin > ORIGIN_JOIN) { codec_fail(&r); }
    return r;
}

enum status crdt_from_row(const struct command_row *row, uint32_t own, struct crdt *out) {
    *out = (struct crdt){0};
    out->news.of[own] = row->version;
    if (row->meta.size == 0 && row->found) {
        if (crdt__is_set(row->type) || crdt__is_counter(row->type)) { return STATUS_CORRUPT; }
        crdt__insert_item(out, 0,
                          &(struct crdt_item){row->type, (uint8_t)own, row->version, row->value});
    }
    struct codec_reader r = open_meta(row->meta, &out->news);
    return get_entries(&r, row, out);
}

uint32_t crdt_writers(struct slice meta, uint32_t own) {
    struct crdt_vector news = {0};
    news.of[own] = HLC_MAX;
    (void)open_meta(meta, &news);
    return crdt_vector_homes(&news);
}
