// SPDX-License-Identifier: Apache-2.0
// When sweeps compact an outbox. apply_retain_test.c covers versions and outcomes.
#include "txn/apply/apply_sweep.h"

#include "tests/lib/test.h"
#include "tests/unit/txn/apply/apply_fixture.h"

#define ONE ((struct shard_id){1})

enum { STORED_SIZE = 2 << 20 };

static uint32_t compactions;

static uint64_t stored_size(struct engine *engine, enum engine_family family, struct slice start,
                            struct slice end) {
    (void)engine, (void)family, (void)start, (void)end;
    return STORED_SIZE;
}

static void count_compaction(struct engine *engine, enum engine_family family, struct slice first,
                             struct slice last) {
    (void)engine, (void)first, (void)last;
    compactions += family == ENGINE_EFFECT;
}

// Returns the number of compactions.
static uint32_t sweep_all(const struct fixture *f) {
    compactions = 0;
    for (struct apply_sweep *sweep; (sweep = apply_sweep_begin(f->apply)) != NULL;) {
        while (!apply_sweep_is_over(sweep)) {
            (void)apply_sweep_step(sweep);
        }
        apply_sweep_end(f->apply, sweep);
    }
    return compactions;
}

static void enlarge_first_message(struct engine *engine) {
    static const uint8_t value[STORED_SIZE / 2];
    struct engine_cursor *cursor = engine_cursor_create(engine, ENGINE_EFFECT);
    struct engine_batch *batch = engine_batch_create(engine);
    engine_cursor_seek(cursor, SLICE_EMPTY);
    engine_put(batch, ENGINE_EFFECT, engine_cursor_key(cursor), slice_make(value, sizeof(value)));
    assert_int_equal(engine_write(engine, batch, false), STATUS_OK);
    engine_batch_destroy(batch);
    engine_cursor_destroy(cursor);
}

TEST(test_a_full_disk_compacts_a_drained_outbox_once_per_change) {
    struct engine *engine = sim_engine_create(&(struct sim_engine_options){0});
    struct fixture f;
    fixture_open(&f, engine);
    apply_set_range(f.apply, ONE, SLICE_LITERAL("\0\0\0\1"), SLICE_LITERAL("\0\0\0\2"));
    const struct engine_ops *original = engine->ops;
    struct engine_ops ops = *original;
    ops.approximate_size = stored_size;
    ops.compact = count_compaction;
    engine->ops = &ops;
    const uint64_t emitted = fixture_run(&f, 1, OPS(EMIT("a", "1", 0))).timestamp.v;
    fixture_flush(&f);
    assert_int_equal(sweep_all(&f), 0);
    apply_sweep_set_full(f.apply, true);
    assert_int_equal(sweep_all(&f), 1);
    assert_false(apply_sweep_needs_flush(f.apply));
    fixture_flush(&f);
    assert_int_equal(sweep_all(&f), 0);

    assert_int_equal(fixture_run(&f, 1, OPS(CONSUME("a", emitted))).status, STATUS_OK);
    assert_true(apply_sweep_needs_flush(f.apply));
    fixture_flush(&f);
    assert_int_equal(sweep_all(&f), 1);

    // A live backlog is left alone, unless its keyspace is over the quota.
    (void)fixture_run(&f, 1, OPS(EMIT("a", "1", 0)));
    fixture_flush(&f);
    enlarge_first_message(engine);
    assert_int_equal(sweep_all(&f), 0);
    apply_sweep_urge(f.apply, ONE);
    fixture_flush(&f);
    assert_int_equal(sweep_all(&f), 1);
    engine->ops = original;
    fixture_close(&f);
    engine_close(engine);
}
