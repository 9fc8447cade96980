// SPDX-License-Identifier: Apache-2.0
// A cursor copies its record, and pins nothing between moves. The writer can therefore reuse a
// segment at any other time.
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "storage/seglog/seglog_internal.h"

struct seglog_cursor {
    struct engine_cursor base;
    struct seglog *log;
    struct seglog_cursor *next;  // guarded by the log's mu
    uint32_t reading;            // likewise: the id of a segment, or 0
    struct buf key;
    struct buf value;
    enum status status;
    bool valid;
};

static void copy(struct buf *to, struct slice from) {
    (void)seglog__scratch(to, from.size);
    const enum status st = buf_append(to, from);
    ASSERT(st == STATUS_OK);
}

// Releases the mutex during the read, because the writer and the shard loop need it.
static bool try_read(struct seglog_cursor *self, struct seglog_slot slot) {
    struct seglog *log = self->log;
    const struct seglog_segment segment = log->segments[slot.segment - log->first_sequence];
    self->reading = segment.id;
    seglog__unlock(log);
    const enum status st = seglog__read(log, &segment, slot.offset, slot.size, &self->value);
    seglog__lock(log);
    self->reading = 0;
    if (slot.segment < log->first_sequence) { log->wants_prepare = true; }
    return st == STATUS_OK;
}

bool seglog__is_being_read(const struct seglog *self, uint32_t id) {
    const struct seglog_cursor *cursor = self->cursors;
    while (cursor != NULL && cursor->reading != id) {
        cursor = cursor->next;
    }
    return cursor != NULL;
}

// A failed read is repeated under the mutex, so that its report names the current slot.
static void load(struct seglog_cursor *self, struct seglog_key key) {
    uint8_t bytes[SEGLOG_KEY_SIZE_MAX];
    engine_assert_may_block();
    const struct seglog_slot *slot = seglog_index_seek(&self->log->index, &key, UINT32_MAX);
    self->status = STATUS_OK;
    if (slot != NULL && !try_read(self, *slot)) {
        slot = seglog_index_seek(&self->log->index, &key, UINT32_MAX);
        if (slot != NULL) { self->status = seglog__read_value(self->log, slot, &self->value); }
    }
    if (self->status != STATUS_OK) {
        self->status = seglog__report_record(self->log, key, slot, self->status);
    }
    self->valid = slot != NULL && self->status == STATUS_OK;
    if (self->valid) { copy(&self->key, seglog_key_format(key, bytes)); }
}

static void cursor_refresh(struct engine_cursor *base) {
    ((struct seglog_cursor *)base)->valid = false;
}

static void cursor_seek(struct engine_cursor *base, struct slice key) {
    struct seglog_cursor *self = (struct seglog_cursor *)base;
    seglog__lock(self->log);
    load(self, key.size > 0 ? seglog_key_parse(key) : (struct seglog_key){0});
    seglog__unlock(self->log);
}

static void cursor_next(struct engine_cursor *base) {
    struct seglog_cursor *self = (struct seglog_cursor *)base;
    ASSERT(self->valid);
    seglog__lock(self->log);
    load(self, seglog_key_next(seglog_key_parse(buf_slice(&self->key))));
    seglog__unlock(self->log);
}

static bool cursor_valid(const struct engine_cursor *base) {
    return ((const struct seglog_cursor *)base)->valid;
}

static struct slice cursor_key(const struct engine_cursor *base) {
    return buf_slice(&((const struct seglog_cursor *)base)->key);
}

static struct slice cursor_value(const struct engine_cursor *base) {
    return buf_slice(&((const struct seglog_cursor *)base)->value);
}

static enum status cursor_status(const struct engine_cursor *base) {
    return ((const struct seglog_cursor *)base)->status;
}

static void cursor_destroy(struct engine_cursor *base) {
    struct seglog_cursor *self = (struct seglog_cursor *)base;
    seglog__lock(self->log);
    struct seglog_cursor **link = &self->log->cursors;
    while (*link != self) {
        link = &(*link)->next;
    }
    *link = self->next;
    seglog__unlock(self->log);
    buf_deinit(&self->key);
    buf_deinit(&self->value);
    mem_free(self);
}

static const struct engine_cursor_ops OPS = {
    .refresh = cursor_refresh,
    .seek = cursor_seek,
    .next = cursor_next,
    .valid = cursor_valid,
    .key = cursor_key,
    .value = cursor_value,
    .status = cursor_status,
    .destroy = cursor_destroy,
};

struct engine_cursor *seglog__cursor_create(struct engine *engine, enum engine_family family) {
    ASSERT(family == ENGINE_LOG);
    struct seglog *log = (struct seglog *)engine;
    struct seglog_cursor *self = mem_alloc(sizeof(*self));
    self->base.ops = &OPS;
    self->log = log;
    buf_init(&self->key, SEGLOG_BUF_SIZE_MAX);
    buf_init(&self->value, SEGLOG_BUF_SIZE_MAX);
    seglog__lock(log);
    self->next = log->cursors;
    log->cursors = self;
    seglog__unlock(log);
    return &self->base;
}
