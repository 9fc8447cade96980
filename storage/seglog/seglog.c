// SPDX-License-Identifier: Apache-2.0
// The log's lifecycle and its engine interface.
#include "storage/seglog/seglog.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "storage/seglog/seglog_internal.h"

enum { SCRATCH_SIZE_KEPT = 2 << 20, STEPS_PER_SEGMENT = 16 };

void seglog__lock(struct seglog *self) {
    (void)pthread_mutex_lock(&self->mu);
}

void seglog__unlock(struct seglog *self) {
    (void)pthread_mutex_unlock(&self->mu);
}

void seglog__unlock_changed(struct seglog *self) {
    self->wants_maintain = seglog__wants_protection(self) || seglog__wants_reclaim(self);
    self->wants_prepare = seglog__has_file_work(self);
    seglog__unlock(self);
}

uint8_t *seglog__scratch(struct buf *buf, size_t size) {
    if (buf->size > SCRATCH_SIZE_KEPT) {
        buf_deinit(buf);
        buf_init(buf, SEGLOG_BUF_SIZE_MAX);
    }
    buf_reset(buf);
    if (buf_reserve(buf, size) != STATUS_OK) { FATAL("out of memory for the Raft log"); }
    return buf->data;
}

// --- The engine ---

static struct engine_batch *ops_batch_create(struct engine *engine) {
    (void)engine;
    return &seglog__batch_create()->base;
}

static enum status ops_write(struct engine *engine, struct engine_batch *base, bool sync) {
    struct seglog *self = (struct seglog *)engine;
    const struct seglog_batch *batch = (struct seglog_batch *)base;
    ASSERT(sync);  // recovery allows for only one unsynced group
    self->recent_size = (self->wants_maintain ? self->recent_size : 0) + engine_batch_size(base);
    enum status st = self->failure;
    if (st == STATUS_OK) { st = seglog__append_copy(self); }
    if (st == STATUS_OK) { st = seglog__append(self, batch, !MUTANT(GROUP_NOT_SYNCED)); }
    if (st != STATUS_NO_SPACE) { self->failure = st; }
    return st;
}

static void count_files(const struct seglog_segment *segments, uint32_t count,
                        struct engine_pressure *out) {
    out->files += count;
    for (uint32_t i = 0; i < count; i++) {
        out->files_size += seglog__bytes((uint32_t)max_u64(segments[i].capacity, segments[i].end));
    }
}

static void ops_pressure(struct engine *engine, struct engine_pressure *out) {
    struct seglog *self = (struct seglog *)engine;
    *out = (struct engine_pressure){.disk_free_size = self->dir->free_size(self->dir)};
    seglog__lock(self);
    out->memtable_size += self->index.size;
    count_files(self->segments, self->segment_count, out);
    count_files(self->retired, self->retired_count, out);
    out->files += self->spare_sectors > 0;
    out->files_size += seglog__bytes(self->spare_sectors);
    seglog__unlock(self);
}

// The log has no compactions to fall behind with.
static uint32_t ops_debt(struct engine *engine) {
    (void)engine;
    return 0;
}

static uint32_t ops_memtable_percent(struct engine *engine) {
    struct seglog *self = (struct seglog *)engine;
    seglog__lock(self);
    const uint64_t size = self->index.size;
    seglog__unlock(self);
    return (uint32_t)(size * 100 / self->options.index_size);
}

static void ops_close(struct engine *engine) {
    struct seglog *self = (struct seglog *)engine;
    seglog__retire(self, self->segment_count);
    for (uint32_t i = 0; i < self->retired_count; i++) {
        self->dir->close(self->dir, self->retired[i].file);
    }
    if (self->spare.id != 0) { self->dir->close(self->dir, self->spare.file); }
    if (self->copy != NULL) { engine_batch_destroy(&self->copy->base); }
    seglog_index_clear(&self->index);
    seglog_index_clear(&self->faults);
    buf_deinit(&self->summary);
    buf_deinit(&self->sectors);
    mem_free(self->segments);
    mem_free(self->retired);
    (void)pthread_mutex_destroy(&self->mu);
    (void)pthread_mutex_destroy(&self->spare_mu);
    mem_free(self);
}

static const struct engine_ops OPS = {
    .close = ops_close,
    .batch_create = ops_batch_create,
    .cursor_create = seglog__cursor_create,
    .write = ops_write,
    .pressure = ops_pressure,
    .take_fault = seglog__take_fault,
    .debt = ops_debt,
    .memtable_percent = ops_memtable_percent,
};

// --- The log ---

struct seglog *seglog__new(const struct seglog_options *options) {
    ASSERT(options->segment_size >= seglog__bytes(SEGLOG_PAGE_SECTORS));
    ASSERT(options->index_size > 0);
    struct seglog *self = mem_alloc(sizeof(*self));
    self->base.ops = &OPS;
    self->options = *options;
    self->dir = options->dir;
    self->free_size = UINT64_MAX;
    self->index = (struct seglog_index){.dropped = seglog__slot_dropped, .ctx = self};
    seglog__faults_init(self);
    buf_init(&self->summary, SEGLOG_BUF_SIZE_MAX);
    buf_init(&self->sectors, SEGLOG_BUF_SIZE_MAX);
    (void)pthread_mutex_init(&self->mu, NULL);
    (void)pthread_mutex_init(&self->spare_mu, NULL);
    return self;
}

enum status seglog_open(const struct seglog_options *options, struct seglog **out_log,
                        struct err *err) {
    struct seglog *self = seglog__new(options);
    const enum status st = seglog__recover(self, err);
    if (st != STATUS_OK) {
        ops_close(&self->base);
        return st;
    }
    seglog__lock(self);
    seglog__unlock_changed(self);
    *out_log = self;
    return STATUS_OK;
}

struct engine *seglog_engine(struct seglog *self) {
    return &self->base;
}

void seglog_set_space(struct seglog *self, uint64_t free_size, uint64_t reserve_size) {
    // A full node resumes writes somewhat above its reserve. Unused files must not prevent that.
    const uint64_t margin = reserve_size / 4 + 2 * (uint64_t)self->options.segment_size;
    seglog__lock(self);
    self->free_size = free_size;
    self->is_space_low = free_size < reserve_size + margin;
    seglog__unlock_changed(self);
}

enum status seglog_maintain(struct seglog *self) {
    if (!self->wants_maintain) { return STATUS_OK; }
    // Steps are short because writes wait behind them, but they must outpace those writes.
    const uint64_t size = self->options.segment_size;
    const uint64_t step = max_u64(size / STEPS_PER_SEGMENT, seglog__bytes(2));
    const uint64_t budget = step + min_u64(2 * self->recent_size, 4 * size);
    self->recent_size = 0;
    if (self->failure == STATUS_OK) { self->failure = seglog__reclaim_step(self, budget); }
    return self->failure;
}

bool seglog_wants_maintain(const struct seglog *self) {
    return self->wants_maintain;
}

bool seglog_wants_prepare(const struct seglog *self) {
    return self->wants_prepare;
}
