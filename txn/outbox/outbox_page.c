// SPDX-License-Identifier: Apache-2.0
// A page goes from key to key: a long line under one key, or in another topic, costs as little as a
// short one.
#include "dataplane/base/mutant.h"
#include "txn/outbox/outbox.h"

struct page {
    const struct command_outbox *request;
    struct outbox_walk walk;
    struct codec_writer *w;
    struct hlc_ts now;
    uint32_t effects;
    uint32_t keys;
    struct command_outbox_place next;
};

// Takes the record found, and raises the walk to the last one that the page is done with.
static enum status take(struct page *self) {
    const struct command_outbox *request = self->request;
    if (self->walk.at.topic == request->topic) {
        struct slice record;
        struct command_outbox_row row;
        const enum status st = outbox_walk_read(&self->walk, &record, &row);
        if (st != STATUS_OK) { return st; }
        if (!request->ready || !hlc_before(self->now, row.emit.not_before)) {
            command_outbox_row_encode(self->w, &self->walk.at, record);
            self->effects++;
        }
        if (!request->ready || MUTANT(NOT_HEAD)) { return STATUS_OK; }
    }
    outbox_walk_skip(&self->walk, request->topic);
    self->keys++;
    return STATUS_OK;
}

static enum status walk(struct page *self, struct slice end) {
    const struct command_outbox *request = self->request;
    const struct command_effect *at = &self->walk.at;
    for (;;) {
        enum status st = outbox_walk_next(&self->walk);
        if (st == STATUS_NOT_FOUND || (st == STATUS_OK && slice_compare(at->key, end) >= 0)) {
            return STATUS_OK;
        }
        if (st == STATUS_OK) { st = take(self); }
        if (st == STATUS_NOT_CACHED &&
            (self->effects > 0 || !slice_equal(at->key, request->from.key))) {
            self->next = (struct command_outbox_place){at->key, at->position};
            return STATUS_OK;
        }
        if (st != STATUS_OK) { return st; }
        if (self->effects == request->limit || self->keys == OUTBOX_PAGE_KEYS_MAX ||
            self->w->buf->size >= COMMAND_OUTBOX_PAGE_SIZE) {
            self->next = (struct command_outbox_place){at->key, at->position};
            return STATUS_OK;
        }
    }
}

enum status outbox_page(struct outbox_index *index, const struct command_outbox *request,
                        struct slice border, struct hlc_ts now, struct codec_writer *w) {
    const bool goes_on = border.size > 0 && slice_compare(border, request->end) < 0;
    struct page page = {
        .request = request, .w = w, .now = now, .next = {.key = goes_on ? border : SLICE_EMPTY}};
    outbox_walk_open(
        &page.walk, index,
        (struct command_effect){request->from.key, request->topic, request->from.after});
    const enum status st = walk(&page, goes_on ? border : request->end);
    outbox_walk_close(&page.walk);
    command_outbox_end_encode(w, page.next);
    return st == STATUS_OK ? w->status : st;
}
