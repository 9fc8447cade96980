// SPDX-License-Identifier: Apache-2.0
// A batch is a pair: one for the segment log and one for the model.
#include "tests/sim/disk/sim_log.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "storage/engine/engine_fault.h"
#include "tests/sim/disk/sim_engine.h"

struct pair {
    struct engine_batch base;
    struct engine_batch *real;
    struct engine_batch *model;
};

static void pair_put(struct engine_batch *base, enum engine_family family, struct slice key,
                     struct slice head, struct slice tail) {
    engine_put_parts(((struct pair *)base)->real, family, key, head, tail);
    engine_put_parts(((struct pair *)base)->model, family, key, head, tail);
}

static void pair_remove(struct engine_batch *base, enum engine_family family, struct slice key) {
    engine_remove(((struct pair *)base)->real, family, key);
    engine_remove(((struct pair *)base)->model, family, key);
}

static void pair_remove_range(struct engine_batch *base, enum engine_family family,
                              struct slice start, struct slice end) {
    engine_remove_range(((struct pair *)base)->real, family, start, end);
    engine_remove_range(((struct pair *)base)->model, family, start, end);
}

static void pair_clear(struct engine_batch *base) {
    engine_batch_clear(((struct pair *)base)->real);
    engine_batch_clear(((struct pair *)base)->model);
}

static uint32_t pair_count(const struct engine_batch *base) {
    return engine_batch_count(((const struct pair *)base)->real);
}

static void pair_destroy(struct engine_batch *base) {
    engine_batch_destroy(((struct pair *)base)->real);
    engine_batch_destroy(((struct pair *)base)->model);
    mem_free(base);
}

static struct engine_batch *ops_batch_create(struct engine *engine) {
    static const struct engine_batch_ops OPS = {
        .put = pair_put,
        .remove = pair_remove,
        .remove_range = pair_remove_range,
        .clear = pair_clear,
        .count = pair_count,
        .destroy = pair_destroy,
    };
    struct sim_log *self = (struct sim_log *)engine;
    struct pair *pair = mem_alloc(sizeof(*pair));
    pair->base.ops = &OPS;
    pair->real = engine_batch_create(seglog_engine(self->log));
    pair->model = engine_batch_create(self->model);
    return &pair->base;
}

static enum status ops_write(struct engine *engine, struct engine_batch *batch, bool sync) {
    struct sim_log *self = (struct sim_log *)engine;
    const struct pair *pair = (struct pair *)batch;
    const enum status st = engine_write(seglog_engine(self->log), pair->real, sync);
    return st == STATUS_OK ? engine_write(self->model, pair->model, sync) : st;
}

static struct engine_cursor *ops_cursor_create(struct engine *engine, enum engine_family family) {
    return engine_cursor_create(seglog_engine(((struct sim_log *)engine)->log), family);
}

static bool ops_take_fault(struct engine *engine, struct engine_fault *out) {
    return engine_take_fault(seglog_engine(((struct sim_log *)engine)->log), out);
}

static uint32_t ops_debt(struct engine *engine) {
    return engine_debt(((struct sim_log *)engine)->model);
}

static uint32_t ops_memtable_percent(struct engine *engine) {
    return engine_memtable_percent(seglog_engine(((struct sim_log *)engine)->log));
}

static struct seglog_options next_options(struct sim_log *self, struct seglog_dir *dir) {
    return (struct seglog_options){
        .dir = dir,
        .segment_size = self->segment_size,
        .index_size = self->segment_size,
        .random = hash64_u64(++self->opens),
        .cipher = self->cipher,
    };
}

enum status sim_log_open(struct sim_log *self, struct seglog_dir *dir, struct seglog **out_log) {
    const struct seglog_options options = next_options(self, dir);
    return seglog_open(&options, out_log, &self->err);
}

void sim_log_init(struct sim_log *self, struct engine *model, uint32_t segment_size) {
    sim_log_init_encrypted(self, model, segment_size, NULL);
}

void sim_log_init_encrypted(struct sim_log *self, struct engine *model, uint32_t segment_size,
                            const struct cipher *cipher) {
    static const struct engine_ops OPS = {
        .batch_create = ops_batch_create,
        .write = ops_write,
        .cursor_create = ops_cursor_create,
        .take_fault = ops_take_fault,
        .debt = ops_debt,
        .memtable_percent = ops_memtable_percent,
    };
    *self = (struct sim_log){
        .engine = {&OPS},
        .model = model,
        .dir = sim_dir_create(),
        .segment_size = segment_size,
        .cipher = cipher,
    };
    const struct seglog_options options = next_options(self, self->dir);
    enum status st = seglog_create(&options, NULL);
    if (st == STATUS_OK) { st = sim_log_open(self, self->dir, &self->log); }
    ASSERT(st == STATUS_OK);
    sim_dir_settle(self->dir);
}

void sim_log_deinit(struct sim_log *self) {
    if (self->log != NULL) { engine_close(seglog_engine(self->log)); }
    sim_dir_destroy(self->dir);
}

void sim_log_settle(struct sim_log *self) {
    sim_dir_settle(self->dir);
    sim_engine_make_durable(self->model, sim_engine_sequence(self->model));
}

uint64_t sim_log_digest(struct engine *engine) {
    uint64_t digest = 0;
    struct engine_cursor *cursor = engine_cursor_create(engine, ENGINE_LOG);
    engine_cursor_seek(cursor, SLICE_EMPTY);
    for (; engine_cursor_valid(cursor); engine_cursor_next(cursor)) {
        digest = hash64(engine_cursor_value(cursor), hash64(engine_cursor_key(cursor), digest));
    }
    digest += (uint64_t)engine_cursor_status(cursor);
    engine_cursor_destroy(cursor);
    return digest;
}

bool sim_log_heal(struct sim_log *self) {
    return sim_dir_set_bad(self->dir, (struct sim_sectors){0}).count > 0;
}

static bool matches_model(struct sim_log *self) {
    const struct sim_sectors bad = sim_dir_set_bad(self->dir, (struct sim_sectors){0});
    struct engine_cursor *real = engine_cursor_create(&self->engine, ENGINE_LOG);
    struct engine_cursor *model = engine_cursor_create(self->model, ENGINE_LOG);
    engine_cursor_seek(real, SLICE_EMPTY);
    engine_cursor_seek(model, SLICE_EMPTY);
    while (engine_cursor_valid(real) && engine_cursor_valid(model) &&
           slice_equal(engine_cursor_key(real), engine_cursor_key(model))) {
        const struct slice value = engine_cursor_value(real);
        const bool rotted = self->has_rotted && value.size == 0 &&
                            engine_cursor_key(real).size == SIM_LOG_ENTRY_KEY_SIZE;
        if (!rotted && !slice_equal(value, engine_cursor_value(model))) { break; }
        engine_cursor_next(real);
        engine_cursor_next(model);
    }
    const bool matches = !engine_cursor_valid(real) && !engine_cursor_valid(model) &&
                         engine_cursor_status(real) == engine_cursor_status(model);
    engine_cursor_destroy(real);
    engine_cursor_destroy(model);
    (void)sim_dir_set_bad(self->dir, bad);
    return matches;
}

bool sim_log_crash(struct sim_log *self, struct prng *prng) {
    // Sometimes recovery crashes too.
    do {
        engine_close(seglog_engine(self->log));
        self->log = NULL;
        const uint32_t steps = (uint32_t)prng_between(prng, 0, sim_dir_steps(self->dir));
        if (prng_chance(prng, 1, 4)) {
            sim_dir_kill(self->dir, steps);
        } else {
            sim_dir_crash(self->dir, steps, prng);
        }
        // A bad sector may fail the open, but then nothing may be lost once it is readable again.
        while (sim_log_open(self, self->dir, &self->log) != STATUS_OK) {
            if (!sim_log_heal(self)) { return false; }
        }
    } while (prng_chance(prng, 1, 3));
    if (!matches_model(self)) { sim_engine_crash_at(self->model, sim_engine_durable(self->model)); }
    sim_log_settle(self);
    (void)err_set(&self->err, STATUS_CORRUPT, "the recovered log differs from the model");
    return matches_model(self);
}
