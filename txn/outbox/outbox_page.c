// SPDX-License-Identifier: Apache-2.0
// A page goes from key to key. It steps over a few records that it does not want, and seeks past
// many: a long line under one key, or in another topic, costs as little as a short one.
//
// LIMIT: the store steps over consumed effects until it has compacted them; no page counts those.
#include "dataplane/base/mutant.h"
#include "txn/outbox/outbox.h"

enum { STEPS_MAX = 4 };

struct page {
    const struct command_outbox *request;
    struct engine_cursor *cursor;
    struct codec_writer *w;
    struct hlc_ts now;
    uint32_t effects;
    uint32_t keys;
    struct command_outbox_place next;
    uint8_t key[SHARD_KEY_SIZE_MAX];
};

// Returns the smallest key of the store behind a name's record.
static struct slice behind(const struct outbox_name *name, uint8_t out[OUTBOX_KEY_SIZE_MAX + 1]) {
    const size_t size = outbox_key_encode(name, out).size;
    out[size] = 0;
    return slice_make(out, size + 1);
}

static void pass(struct engine_cursor *cursor, const struct outbox_name *name) {
    uint8_t space[OUTBOX_KEY_SIZE_MAX + 1];
    const struct slice target = behind(name, space);
    for (uint32_t i = 0; i < STEPS_MAX; i++) {
        engine_cursor_next(cursor);
        if (!engine_cursor_valid(cursor) || slice_compare(engine_cursor_key(cursor), target) >= 0) {
            return;
        }
    }
    engine_cursor_seek(cursor, target);
}

// Takes the record at the cursor, and raises its name to the last one that the page is done with.
static enum status take(struct page *self, struct outbox_name *name) {
    const struct command_outbox *request = self->request;
    if (name->topic < request->topic) {
        *name = (struct outbox_name){.key = name->key, .topic = request->topic};
        self->keys++;
        return STATUS_OK;
    }
    if (name->topic == request->topic) {
        const struct slice record = engine_cursor_value(self->cursor);
        struct command_outbox_row row;
        const enum status st = command_outbox_record_decode(record, &row);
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
    uint8_t space[OUTBOX_KEY_SIZE_MAX + 1];
    struct outbox_name name = {request->from.key, request->topic, request->from.after};
    engine_cursor_seek(self->cursor, behind(&name, space));
    for (; engine_cursor_valid(self->cursor); pass(self->cursor, &name)) {
        enum status st = outbox_key_decode(engine_cursor_key(self->cursor), self->key, &name);
        if (st != STATUS_OK || slice_compare(name.key, end) >= 0) { return st; }
        st = take(self, &name);
        if (st != STATUS_OK) { return st; }
        if (self->effects == request->limit || self->keys == OUTBOX_PAGE_KEYS_MAX ||
            self->w->buf->size >= COMMAND_OUTBOX_PAGE_SIZE) {
            self->next = (struct command_outbox_place){name.key, name.position};
            return STATUS_OK;
        }
    }
    return engine_cursor_status(self->cursor);
}

enum status outbox_page(struct engine *engine, const struct command_outbox *request,
                        struct slice border, struct hlc_ts now, struct codec_writer *w) {
    const bool goes_on = border.size > 0 && slice_compare(border, request->end) < 0;
    struct page page = {.request = request,
                        .cursor = engine_cursor_create(engine, ENGINE_EFFECT),
                        .w = w,
                        .now = now,
                        .next = {.key = goes_on ? border : SLICE_EMPTY}};
    const enum status st = walk(&page, goes_on ? border : request->end);
    engine_cursor_destroy(page.cursor);
    command_outbox_end_encode(w, page.next);
    return st == STATUS_OK ? w->status : st;
}
