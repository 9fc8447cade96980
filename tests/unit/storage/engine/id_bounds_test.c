// SPDX-License-Identifier: Apache-2.0
// Lookups of transaction ids through the write buffer: new ids skip the store, and stored ids are
// always found.
#include "dataplane/base/prng.h"
#include "storage/engine/write_buffer.h"
#include "tests/lib/test.h"
#include "tests/sim/disk/sim_engine.h"

#include <stddef.h>

enum { TABLE_SIZE = 16 << 10, KEY_SIZE = 25, TIME_AT = 9, TIME_SIZE = 6, WINDOW_MS = 1 << 16 };
enum { NOW = 100 * WINDOW_MS + 1000 };

static struct engine *store;
static struct engine *buffer;
static const struct engine_ops *store_ops;
static const struct engine_cursor_ops *cursor_ops;
static unsigned store_gets;
static unsigned store_seeks;
static void (*during_seek)(struct engine_cursor *cursor);

static enum status counted_get(struct engine *engine, enum engine_family family, struct slice key,
                               struct buf *out) {
    store_gets++;
    return store_ops->get(engine, family, key, out);
}

// The hook runs once the cursor's view is fixed.
static void hooked_reach(struct engine_cursor *cursor, enum engine_reach reach) {
    cursor->ops = cursor_ops;
    engine_cursor_reach(cursor, reach);
    void (*hook)(struct engine_cursor *) = during_seek;
    during_seek = NULL;
    if (hook != NULL) { hook(cursor); }
}

static struct engine_cursor *hooked_cursor(struct engine *engine, enum engine_family family) {
    static struct engine_cursor_ops ops;
    struct engine_cursor *cursor = store_ops->cursor_create(engine, family);
    cursor_ops = cursor->ops;
    ops = *cursor_ops;
    ops.reach = hooked_reach;
    cursor->ops = &ops;
    store_seeks++;
    return cursor;
}

static int setup(void **state) {
    (void)state;
    static struct engine_ops ops;
    store = sim_engine_create(&(struct sim_engine_options){0});
    store_ops = store->ops;
    ops = *store_ops;
    ops.get = counted_get;
    ops.cursor_create = hooked_cursor;
    store->ops = &ops;
    buffer = write_buffer_create(store, TABLE_SIZE);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    write_buffer_discard(buffer);
    engine_close(store);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static struct slice key_at(uint64_t ms, uint8_t key[KEY_SIZE]) {
    for (int i = 0; i < TIME_SIZE; i++) {
        key[TIME_AT + i] = (uint8_t)(ms >> 8 * (TIME_SIZE - 1 - i));
    }
    return slice_make(key, KEY_SIZE);
}

// A value as large as a table bypasses the buffer.
static void put(uint64_t ms, size_t value_size) {
    static const uint8_t zeros[TABLE_SIZE];
    uint8_t key[KEY_SIZE] = {1};
    struct engine_batch *batch = engine_batch_create(buffer);
    engine_put(batch, ENGINE_LOCAL, key_at(ms, key), slice_make(zeros, value_size));
    assert_int_equal(engine_write(buffer, batch, false), STATUS_OK);
    engine_batch_destroy(batch);
}

static void put_and_drain(uint64_t ms) {
    put(ms, 1);
    write_buffer_write_oldest(buffer);
}

static bool has(uint64_t ms) {
    uint8_t key[KEY_SIZE] = {1};
    struct buf value;
    buf_init(&value, TABLE_SIZE);
    const enum status st = engine_get(buffer, ENGINE_LOCAL, key_at(ms, key), &value);
    buf_deinit(&value);
    assert_true(st == STATUS_OK || st == STATUS_NOT_FOUND);
    return st == STATUS_OK;
}

static void look_up_until_seek(void) {
    store_seeks = 0;
    for (int i = 0; i < 100 && store_seeks == 0; i++) {
        assert_false(has(NOW - 1));
    }
    assert_int_equal(store_seeks, 1);
}

TEST(test_id_bound_spares_lookups_beside_random_ids) {
    struct prng prng;
    prng_init(&prng, 1);
    look_up_until_seek();
    store_gets = 0;
    for (uint64_t ms = NOW; ms < NOW + 1000; ms++) {
        const uint64_t random = prng_next(&prng);
        assert_false(has(ms) || has(random));
        put(random, 1);
        put_and_drain(ms);
    }
    assert_int_equal(store_gets, 1000);  // those of the random ids
    assert_int_equal(store_seeks, 1);
}

TEST(test_id_bound_covers_written_tables) {
    look_up_until_seek();
    put_and_drain(NOW);
    assert_true(has(NOW));
}

TEST(test_id_bound_covers_direct_writes) {
    look_up_until_seek();
    put(NOW, TABLE_SIZE);
    assert_true(has(NOW));
}

TEST(test_id_bound_covers_a_restart) {
    put(NOW, 1);
    engine_close(buffer);
    buffer = write_buffer_create(store, TABLE_SIZE);
    look_up_until_seek();
    assert_true(has(NOW));
}

static bool never_valid(const struct engine_cursor *cursor) {
    (void)cursor;
    return false;
}

static enum status io_error(const struct engine_cursor *cursor) {
    (void)cursor;
    return STATUS_IO;
}

static void fail_seek(struct engine_cursor *cursor) {
    static struct engine_cursor_ops ops;
    ops = *cursor->ops;
    ops.valid = never_valid;
    ops.status = io_error;
    cursor->ops = &ops;
}

TEST(test_id_bound_is_not_learned_from_a_failed_seek) {
    put_and_drain(NOW);
    during_seek = fail_seek;
    look_up_until_seek();
    assert_true(has(NOW));
}

static void write_table(struct engine_cursor *cursor) {
    (void)cursor;
    put_and_drain(NOW);
}

TEST(test_id_bound_covers_a_table_written_during_the_seek) {
    during_seek = write_table;
    look_up_until_seek();
    assert_true(has(NOW));
}

static void write_directly(struct engine_cursor *cursor) {
    (void)cursor;
    put(NOW, TABLE_SIZE);
    assert_true(has(NOW));
}

TEST(test_id_bound_covers_a_direct_write_during_the_seek) {
    during_seek = write_directly;
    look_up_until_seek();
    assert_true(has(NOW));
}

// Enough windows to compete for slots, with ids at both ends of each.
TEST(test_id_bound_agrees_with_a_model) {
    enum { WINDOWS = 300, IDS = 16 };
    static bool stored[WINDOWS][IDS];
    struct prng prng;
    prng_init(&prng, 2);
    for (int i = 1; i <= 100000; i++) {
        const uint64_t window = prng_next(&prng) % WINDOWS;
        const uint64_t id = prng_next(&prng) % IDS;
        const uint64_t ms = window * WINDOW_MS + id * (WINDOW_MS - 1) / (IDS - 1);
        assert_int_equal(has(ms), stored[window][id]);
        if (i % 50 != 0) { continue; }
        put(ms, i % 20000 == 0 ? TABLE_SIZE : 1);
        stored[window][id] = true;
        if (i % 500 == 0) { write_buffer_write_oldest(buffer); }
    }
}
