// SPDX-License-Identifier: Apache-2.0
// Converts a RocksDB log while the node runs.
//
//   1. Each step copies some keys into segments. Batches go to both stores; reads go to RocksDB.
//   2. After the last key, RocksDB is closed and the manifest replaces its CURRENT file.
//   3. RocksDB's other files are deleted.
//
// Until the rename, RocksDB is complete and recovery discards the segments. After it, the reverse.
#include "dataplane/base/mutant.h"
#include "storage/seglog/seglog_internal.h"

#include <fnmatch.h>

void seglog_convert(struct seglog *self) {
    seglog__lock(self);
    self->converting = true;
    seglog__unlock_changed(self);
}

bool seglog_is_converted(struct seglog *self) {
    seglog__lock(self);
    const bool converted = self->legacy == NULL;
    seglog__unlock(self);
    return converted;
}

static void translate(const struct seglog_batch *batch, struct engine_batch *out) {
    struct codec_reader ops;
    struct codec_reader values;
    codec_reader_init(&ops, buf_slice(&batch->ops));
    codec_reader_init(&values, buf_slice(&batch->values));
    for (struct seglog_op op; seglog__op_decode(&ops, &op);) {
        uint8_t start[SEGLOG_KEY_SIZE_MAX];
        uint8_t end[SEGLOG_KEY_SIZE_MAX];
        const struct slice key = seglog_key_format(op.key, start);
        switch (op.type) {
        case SEGLOG_PUT:
            engine_put(out, ENGINE_LOG, key, codec_get_raw(&values, op.size));
            break;
        case SEGLOG_REMOVE:
            engine_remove(out, ENGINE_LOG, key);
            break;
        case SEGLOG_REMOVE_RANGE:
            engine_remove_range(out, ENGINE_LOG, key, seglog_key_format(op.end, end));
            break;
        }
    }
}

enum status seglog__legacy_write(struct seglog *self, const struct seglog_batch *batch) {
    struct engine_batch *translated = engine_batch_create(self->legacy);
    translate(batch, translated);
    const enum status st = engine_write(self->legacy, translated, true);
    engine_batch_destroy(translated);
    const bool mirrors = self->segment_count > 0 && !MUTANT(CONVERSION_MISSES_WRITES);
    if (st == STATUS_OK && mirrors && self->failure == STATUS_OK) {
        self->failure = seglog__append(self, batch, false);  // the next step syncs it, or gives up
    }
    return st;
}

static enum status copy_keys(struct seglog *self, uint64_t budget, bool *out_done) {
    uint8_t key[SEGLOG_KEY_SIZE_MAX];
    struct seglog_batch *batch = seglog__batch_create();
    struct engine_cursor *cursor = engine_cursor_create(self->legacy, ENGINE_LOG);
    engine_cursor_seek(cursor, seglog_key_format(self->copy_key, key));
    while (engine_cursor_valid(cursor) && engine_batch_size(&batch->base) < budget) {
        engine_put(&batch->base, ENGINE_LOG, engine_cursor_key(cursor),
                   engine_cursor_value(cursor));
        engine_cursor_next(cursor);
    }
    enum status st = STATUS_OK;
    *out_done = !engine_cursor_valid(cursor);
    if (!*out_done) {
        self->copy_key = seglog_key_parse(engine_cursor_key(cursor));
    } else if (!MUTANT(CONVERSION_SKIPS_ERROR)) {
        st = engine_cursor_status(cursor);
    }
    engine_cursor_destroy(cursor);
    if (st == STATUS_OK) { st = seglog__append(self, batch, !MUTANT(CONVERSION_NOT_SYNCED)); }
    engine_batch_destroy(&batch->base);
    return st;
}

static void abandon(struct seglog *self) {
    self->failure = STATUS_OK;
    self->copy_key = (struct seglog_key){0};
    seglog__lock(self);
    self->converting = false;
    seglog_index_clear(&self->index);
    seglog__retire(self, self->segment_count);
    seglog__unlock_changed(self);
}

// RocksDB is closed first, because it may rewrite CURRENT while it is open.
static enum status switch_over(struct seglog *self) {
    struct engine *legacy = self->legacy;
    seglog__lock(self);
    seglog__cursors_leave_legacy(self);
    self->legacy = NULL;
    seglog__unlock(self);
    if (self->options.close_legacy != NULL) { self->options.close_legacy(legacy); }
    if (MUTANT(LEGACY_DELETED_EARLY)) { seglog__remove_legacy_files(self); }
    self->failure = seglog__manifest_commit(self);
    seglog__lock(self);
    self->has_legacy_files = self->failure == STATUS_OK;
    seglog__unlock_changed(self);
    return self->failure;
}

enum status seglog__convert_step(struct seglog *self, uint64_t budget) {
    seglog__lock(self);
    const bool is_space_low = self->is_space_low;
    seglog__unlock(self);
    bool done = false;
    enum status st = self->failure;
    if (self->segment_count == 0) { st = seglog__start_segment(self); }
    if (st == STATUS_OK) { st = copy_keys(self, budget, &done); }
    if (st == STATUS_OK && !done && is_space_low) { st = STATUS_NO_SPACE; }
    if (st == STATUS_OK && done) { st = seglog__manifest_stage(self, 0); }
    if (st != STATUS_OK) {
        abandon(self);
        return st;
    }
    return done ? switch_over(self) : STATUS_OK;
}

static enum status remove_if_legacy(void *ctx, const char *name) {
    static const char *const PATTERNS[] = {"[0-9]*.sst", "[0-9]*.log", "*.dbtmp",
                                           "MANIFEST-*", "OPTIONS-*",  "IDENTITY",
                                           "LOCK",       "LOG",        "LOG.old.*"};
    struct seglog_dir *dir = ctx;
    for (size_t i = 0; i < sizeof(PATTERNS) / sizeof(PATTERNS[0]); i++) {
        if (fnmatch(PATTERNS[i], name, 0) == 0) { dir->remove(dir, name); }
    }
    return STATUS_OK;
}

void seglog__remove_legacy_files(struct seglog *self) {
    (void)self->dir->list(self->dir, remove_if_legacy, self->dir);  // the next start tries again
}
