// SPDX-License-Identifier: Apache-2.0
// A result holds only what its entry needs, so its size does not depend on the garbage passed.
#include "dataplane/base/assert.h"
#include "txn/apply/apply_backup.h"
#include "txn/apply/apply_home.h"
#include "txn/apply/apply_reads.h"

// An entry is applied in one batch, and the shard loop does nothing else meanwhile. This many keys
// take about a tenth of the election timeout.
enum { LARGE_DELETE_KEYS_MAX = 25000, LARGE_DELETE_SIZE_MAX = 16 << 20 };

struct visitor {
    struct apply_walk *walk;
    struct codec_writer rows;
};

static struct slice truncated(const struct apply_query *query, struct slice value) {
    if (query->size_max != 0 && value.size > query->size_max) { value.size = query->size_max; }
    return value;
}

static enum status find_effect(struct apply_walk *self, struct engine *store) {
    enum status st = engine_get(store, ENGINE_EFFECT, self->query.start, &self->rows);
    if (st != STATUS_OK) { return st == STATUS_NOT_FOUND ? STATUS_OK : st; }
    self->count = 1;
    struct buf whole = self->rows;
    const struct slice kept = truncated(&self->query, buf_slice(&whole));
    if (kept.size == whole.size) { return STATUS_OK; }
    buf_init(&self->rows, kept.size);
    st = buf_append(&self->rows, kept);
    buf_deinit(&whole);
    return st;
}

static enum status find_meta(struct apply_walk *self, struct mvcc_reader *reader) {
    struct mvcc_version version;
    const enum status st = mvcc_read_stored(reader, self->query.start, self->query.ts, &version);
    if (st != STATUS_OK) { return st == STATUS_NOT_FOUND ? STATUS_OK : st; }
    self->count = 1;
    return buf_append(&self->rows, version.meta);
}

static bool visit_change(void *ctx, const struct mvcc_version *version) {
    const struct visitor *self = ctx;
    self->walk->ts = version->ts;
    self->walk->count = 1;
    return false;
}

bool apply_delete_fits(uint32_t count, size_t size, bool allows_large) {
    return count <= COMMAND_OPS_MAX ||
           (allows_large && count <= LARGE_DELETE_KEYS_MAX && size <= LARGE_DELETE_SIZE_MAX);
}

static bool visit_key(void *ctx, struct slice key, const struct mvcc_version *version) {
    struct visitor *self = ctx;
    ASSERT(version->kind != MVCC_DELETE);
    codec_put_slice(&self->rows, key);
    return apply_delete_fits(++self->walk->count, self->walk->rows.size, shard_key_has_record(key));
}

static bool visit_newer(void *ctx, const struct mvcc_version *version) {
    struct visitor *self = ctx;
    codec_put_u64(&self->rows, version->ts.v);
    codec_put_u64(&self->rows, version->prepared.v);
    codec_put_u64(&self->rows, version->expires.v);
    codec_put_u8(&self->rows, (uint8_t)version->kind);
    codec_put_u8(&self->rows, version->retained);
    codec_put_slice(&self->rows, version->value);
    codec_put_slice(&self->rows, version->meta);
    codec_put_slice(&self->rows, version->writers);
    self->walk->count++;
    return true;
}

static enum status find_version(struct visitor *self, struct mvcc_reader *reader) {
    const struct apply_query *query = &self->walk->query;
    struct mvcc_version version;
    const enum status st = mvcc_read_stored(reader, query->start, query->ts, &version);
    if (st != STATUS_OK && st != STATUS_NOT_FOUND) { return st; }
    self->walk->ts = version.ts;
    version.value = truncated(query, version.value);
    if (query->size_max != 0) { version.meta = version.writers = SLICE_EMPTY; }
    struct buf scratch;
    buf_init(&scratch, (size_t)2 * SHARD_VALUE_SIZE_MAX);
    if (query->kind == APPLY_WALK_BASE && shard_key_is_in_home(query->start)) {
        if (query->extends == 0) { apply__home_trim(query->start, query->end, &version, &scratch); }
    } else if (query->kind == APPLY_WALK_BASE && version.kind != query->extends) {
        version.value = version.meta = SLICE_EMPTY;
    }
    (void)visit_newer(self, &version);
    buf_deinit(&scratch);
    return STATUS_OK;
}

struct mvcc_version apply_walk_next_version(struct codec_reader *rows) {
    struct mvcc_version version = {0};
    version.ts.v = codec_get_u64(rows);
    version.prepared.v = codec_get_u64(rows);
    version.expires.v = codec_get_u64(rows);
    version.kind = codec_get_u8(rows);
    version.retained = codec_get_u8(rows) != 0;
    version.value = codec_get_slice(rows, codec_remaining(rows));
    version.meta = codec_get_slice(rows, codec_remaining(rows));
    version.writers = codec_get_slice(rows, codec_remaining(rows));
    ASSERT(rows->status == STATUS_OK);
    return version;
}

static enum status find_in_journal(struct visitor *self, struct engine *store) {
    struct apply_walk *walk = self->walk;
    uint8_t low[APPLY_JOURNAL_BOUND_SIZE];
    uint8_t high[APPLY_JOURNAL_BOUND_SIZE];
    const struct slice end = apply__journal_bound(walk->shard, HLC_MAX, high);
    struct engine_cursor *cursor = engine_cursor_create_below(store, ENGINE_LOCAL, end);
    for (engine_cursor_seek(cursor, apply__journal_bound(walk->shard, walk->query.ts, low));
         engine_cursor_valid(cursor) && slice_compare(engine_cursor_key(cursor), end) < 0;
         engine_cursor_next(cursor)) {
        const struct slice key = engine_cursor_key(cursor);
        const struct slice value = engine_cursor_value(cursor);
        struct apply__journal_entry entry;
        if (apply__journal_decode(key, value, &entry) == STATUS_OK &&
            slice_equal(entry.record.key, walk->query.start)) {
            codec_put_slice(&self->rows, key);
            codec_put_slice(&self->rows, value);
            walk->count = 1;
            break;
        }
    }
    const enum status st = engine_cursor_status(cursor);
    engine_cursor_destroy(cursor);
    return st;
}

static enum status visit(struct visitor *self, struct engine *store, struct mvcc_reader *reader) {
    const struct apply_query *query = &self->walk->query;
    const struct mvcc_scan scan = {query->start, query->end, query->ts, .visit = visit_key,
                                   .ctx = self};
    struct mvcc_above above = {query->start, query->end, .ts = query->ts, .ctx = self};
    switch (query->kind) {
    case APPLY_WALK_EFFECT:
        return find_effect(self->walk, store);
    case APPLY_WALK_BASE:
    case APPLY_WALK_VERSION:
        return find_version(self, reader);
    case APPLY_WALK_META:
        return find_meta(self->walk, reader);
    case APPLY_WALK_KEYS:
        return mvcc_scan(reader, &scan);
    case APPLY_WALK_JOURNAL:
        return find_in_journal(self, store);
    case APPLY_WALK_CHANGE:
        above.visit = visit_change;
        above.soonest = &self->walk->soonest;
        break;
    case APPLY_WALK_NEWER:
        above.visit = visit_newer;
        above.alone = true;
        break;
    }
    return mvcc_above(reader, &above);
}

enum status apply_walk_run(struct apply_walk *self, struct engine *store,
                           struct mvcc_reader *reader) {
    buf_deinit(&self->rows);
    *self = (struct apply_walk){.shard = self->shard, .query = self->query};
    buf_init(&self->rows, SIZE_MAX / 2);
    struct visitor visitor = {self, codec_rewrite(&self->rows)};
    const enum status st = visit(&visitor, store, reader);
    return st == STATUS_OK ? visitor.rows.status : st;
}
