// SPDX-License-Identifier: Apache-2.0
// A page goes from key to key: a long line under one key, or in another topic, costs as little as a
// short one.
#include "dataplane/base/mutant.h"
#include "txn/outbox/outbox.h"

struct page {
    const struct command_outbox *request;
    struct outbox_reader reader;
    struct codec_writer *w;
    struct hlc_ts now;
    uint32_t effects;
    uint32_t keys;
    struct command_outbox_place next;
    uint8_t key[SHARD_KEY_SIZE_MAX];
};

// Goes from a name to that of the next record. STATUS_NOT_FOUND.
static enum status advance(struct page *self, struct outbox_name *name) {
    uint8_t behind[OUTBOX_KEY_SIZE_MAX + 1];
    const size_t size = outbox_key_encode(name, behind).size;
    behind[size] = 0;
    const enum status st = outbox_reader_find(&self->reader, slice_make(behind, size + 1));
    return st == STATUS_OK ? outbox_key_decode(self->reader.key, self->key, name) : st;
}

// Takes the record found, and raises its name to the last one that the page is done with.
static enum status take(struct page *self, struct outbox_name *name) {
    const struct command_outbox *request = self->request;
    if (name->topic < request->topic) {
        *name = (struct outbox_name){.key = name->key, .topic = request->topic};
        self->keys++;
        return STATUS_OK;
    }
    if (name->topic == request->topic) {
        struct slice record;
        struct command_outbox_row row;
        enum status st = outbox_reader_value(&self->reader, &record);
        if (st == STATUS_OK) { st = command_outbox_record_decode(record, &row); }
        if (st != STATUS_OK) { return st; }
        if (!request->ready || !hlc_before(self->now, row.emit.not_before)) {
            command_outbox_row_encode(self->w, name->key, name->position, record);
            self->effects++;
        }
        if (!request->ready || MUTANT(NOT_HEAD)) { return STATUS_OK; }
    }
    *name = (struct outbox_name){name->key, UINT32_MAX, COMMAND_POSITION_LAST};
    self->keys++;
    return STATUS_OK;
}

static enum status walk(struct page *self, struct slice end) {
    const struct command_outbox *request = self->request;
    struct outbox_name name = {request->from.key, request->topic, request->from.after};
    for (;;) {
        enum status st = advance(self, &name);
        if (st == STATUS_NOT_FOUND) { return STATUS_OK; }
        if (st != STATUS_OK || slice_compare(name.key, end) >= 0) { return st; }
        st = take(self, &name);
        if (st != STATUS_OK) { return st; }
        if (self->effects == request->limit || self->keys == OUTBOX_PAGE_KEYS_MAX ||
            self->w->buf->size >= COMMAND_OUTBOX_PAGE_SIZE) {
            self->next = (struct command_outbox_place){name.key, name.position};
            return STATUS_OK;
        }
    }
}

enum status outbox_page(struct outbox_index *index, const struct command_outbox *request,
                        struct slice border, struct hlc_ts now, struct codec_writer *w) {
    const bool goes_on = border.size > 0 && slice_compare(border, request->end) < 0;
    struct page page = {
        .request = request, .w = w, .now = now, .next = {.key = goes_on ? border : SLICE_EMPTY}};
    enum status st = outbox_reader_open(&page.reader, index);
    if (st == STATUS_OK) { st = walk(&page, goes_on ? border : request->end); }
    outbox_reader_close(&page.reader);
    command_outbox_end_encode(w, page.next);
    return st == STATUS_OK ? w->status : st;
}
