// SPDX-License-Identifier: Apache-2.0
// Creates a log. No manifest lists its segments until all records are in them, so a crash leaves
// either no log or the complete one.
#include "dataplane/base/mutant.h"
#include "storage/seglog/seglog_internal.h"

enum { BATCHES_PER_SEGMENT = 16 };

static enum status append_and_clear(struct seglog *self, struct seglog_batch *batch) {
    const enum status st = seglog__append(self, batch, !MUTANT(CONVERSION_NOT_SYNCED));
    engine_batch_clear(&batch->base);
    return st;
}

// Leaves the last records in the batch.
static enum status copy_records(struct seglog *self, struct engine *source,
                                struct seglog_batch *batch) {
    enum status st = STATUS_OK;
    struct engine_cursor *cursor = engine_cursor_create(source, ENGINE_LOG);
    engine_cursor_seek(cursor, SLICE_EMPTY);
    for (; st == STATUS_OK && engine_cursor_valid(cursor); engine_cursor_next(cursor)) {
        engine_put(&batch->base, ENGINE_LOG, engine_cursor_key(cursor),
                   engine_cursor_value(cursor));
        if (engine_batch_size(&batch->base) >= self->options.segment_size / BATCHES_PER_SEGMENT) {
            st = append_and_clear(self, batch);
        }
    }
    if (st == STATUS_OK && !MUTANT(CONVERSION_SKIPS_ERROR)) { st = engine_cursor_status(cursor); }
    engine_cursor_destroy(cursor);
    return st;
}

static enum status write_segments(struct seglog *self, struct engine *source) {
    struct seglog_batch *batch = seglog__batch_create();
    enum status st = seglog__start_segment(self);
    if (st == STATUS_OK && source != NULL) { st = copy_records(self, source, batch); }
    if (st == STATUS_OK) { st = append_and_clear(self, batch); }
    engine_batch_destroy(&batch->base);
    return st;
}

bool seglog_is_own_file(const char *name) {
    return seglog__id(name) != 0 ||
           slice_equal(slice_from_string(name), SLICE_LITERAL(SEGLOG_MANIFEST_STAGED));
}

static enum status remove_own_file(void *ctx, const char *name) {
    struct seglog_dir *dir = ctx;
    if (seglog_is_own_file(name)) { dir->remove(dir, name); }
    return STATUS_OK;
}

enum status seglog_create(const struct seglog_options *options, struct engine *source) {
    struct seglog_dir *dir = options->dir;
    struct seglog *self = seglog__new(options);
    self->is_uncommitted = !MUTANT(PARTIAL_COPY_COMMITTED);
    enum status st = dir->list(dir, remove_own_file, dir);
    if (st == STATUS_OK) { st = write_segments(self, source); }
    if (st == STATUS_OK) { st = seglog__manifest_stage(self, 0); }
    // RocksDB may rewrite CURRENT while it is open.
    if (source != NULL) { engine_close(source); }
    // Nothing is removed after a failed rename, which may have taken effect.
    const bool is_staged = st == STATUS_OK;
    if (is_staged) { st = seglog__manifest_commit(self); }
    engine_close(&self->base);
    if (!is_staged) { (void)dir->list(dir, remove_own_file, dir); }
    return st;
}
