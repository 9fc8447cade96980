// SPDX-License-Identifier: Apache-2.0
// Each rule of the write buffer, on the simulated store. Hooks in the store run what another thread
// could do at the worst moment.
#include "storage/engine/write_buffer.h"

#include "tests/lib/test.h"
#include "tests/sim/disk/sim_engine.h"

#include <stddef.h>

enum { TABLE_SIZE = 16 << 10, FILLER_SIZE = 1 << 10 };

static struct engine *store;
static struct engine *buffer;
static struct engine_batch *batch;

// --- Hooks, each of which runs once ---

static void (*before_write)(void);
static void (*before_refresh)(void);
static void (*after_refresh)(void);
static const struct engine_ops *store_ops;
static const struct engine_cursor_ops *cursor_ops;

static void fire(void (**hook)(void)) {
    void (*run)(void) = *hook;
    *hook = NULL;
    if (run != NULL) { run(); }
}

static enum status hooked_write(struct engine *engine, struct engine_batch *written, bool sync) {
    fire(&before_write);
    return store_ops->write(engine, written, sync);
}

static void hooked_refresh(struct engine_cursor *cursor) {
    fire(&before_refresh);
    cursor_ops->refresh(cursor);
    fire(&after_refresh);
}

static struct engine_cursor *hooked_point_cursor(struct engine *engine, enum engine_family family) {
    static struct engine_cursor_ops ops;
    struct engine_cursor *cursor = store_ops->point_cursor_create(engine, family);
    cursor_ops = cursor->ops;
    ops = *cursor_ops;
    ops.refresh = hooked_refresh;
    cursor->ops = &ops;
    return cursor;
}

static int setup(void **state) {
    (void)state;
    static struct engine_ops ops;
    store = sim_engine_create(&(struct sim_engine_options){0});
    store_ops = store->ops;
    ops = *store_ops;
    ops.write = hooked_write;
    ops.point_cursor_create = hooked_point_cursor;
    store->ops = &ops;
    buffer = write_buffer_create(store, TABLE_SIZE);
    batch = engine_batch_create(buffer);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    engine_batch_destroy(batch);
    write_buffer_discard(buffer);
    engine_close(store);
    return 0;
}

TEST_FIXTURE(setup, teardown);

// --- Helpers ---

static void commit(void) {
    assert_int_equal(engine_write(buffer, batch, false), STATUS_OK);
    engine_batch_clear(batch);
}

static void stage(const char *key, const char *value) {
    engine_put(batch, ENGINE_VERSION, slice_from_string(key), slice_from_string(value));
}

static void put(const char *key, const char *value) {
    stage(key, value);
    commit();
}

static void put_filler(size_t size) {
    static const uint8_t zeros[TABLE_SIZE];
    engine_put(batch, ENGINE_LOCAL, SLICE_LITERAL("filler"), slice_make(zeros, size));
    commit();
}

static void fill_table(void) {
    for (int i = 0; i < TABLE_SIZE / FILLER_SIZE; i++) {
        put_filler(FILLER_SIZE);
    }
}

static void write_oldest(void) {
    write_buffer_write_oldest(buffer);
}

// Values are one character; '-' means absent.
static int seek(struct engine_cursor *cursor, const char *key) {
    engine_cursor_seek(cursor, slice_from_string(key));
    assert_int_equal(engine_cursor_status(cursor), STATUS_OK);
    return engine_cursor_valid(cursor) ? engine_cursor_value(cursor).data[0] : '-';
}

static int lookup(struct engine *engine, const char *key) {
    struct engine_cursor *cursor = engine_point_cursor_create(engine, ENGINE_VERSION);
    const int value = seek(cursor, key);
    engine_cursor_destroy(cursor);
    return value;
}

// --- Writes ---

TEST(test_write_buffer_table_is_one_batch) {
    put("a", "1");
    put_filler(1);
    put("a", "2");
    assert_int_equal(write_buffer_state(buffer), WRITE_BUFFER_FILLING);
    assert_int_equal(sim_engine_sequence(store), 0);
    write_oldest();
    assert_int_equal(write_buffer_state(buffer), WRITE_BUFFER_EMPTY);
    assert_int_equal(sim_engine_sequence(store), 1);
    assert_int_equal(lookup(store, "a"), '2');
}

TEST(test_write_buffer_flush_covers_both_tables) {
    put("a", "1");
    fill_table();
    assert_int_equal(write_buffer_state(buffer), WRITE_BUFFER_READY);
    put("b", "2");
    assert_int_equal(engine_flush(buffer), STATUS_OK);
    sim_engine_crash_at(store, sim_engine_durable(store));
    assert_int_equal(lookup(store, "a"), '1');
    assert_int_equal(lookup(store, "b"), '2');
}

TEST(test_write_buffer_direct_writes_keep_their_order) {
    put("a", "1");
    stage("a", "2");
    put_filler(TABLE_SIZE);
    assert_int_equal(lookup(store, "a"), '2');
    assert_int_equal(lookup(buffer, "a"), '2');
    put("b", "1");
    engine_remove_range(batch, ENGINE_VERSION, SLICE_LITERAL("b"), SLICE_LITERAL("c"));
    commit();
    assert_int_equal(lookup(buffer, "b"), '-');
}

TEST(test_write_buffer_full_takes_writes_up_to_a_limit) {
    fill_table();
    assert_false(engine_buffer_is_full(buffer));
    fill_table();
    put("a", "1");
    assert_true(engine_buffer_is_full(buffer));
    assert_int_equal(sim_engine_sequence(store), 0);
    write_oldest();
    assert_false(engine_buffer_is_full(buffer));
    assert_int_equal(write_buffer_state(buffer), WRITE_BUFFER_READY);
    for (int i = 0; i < 10; i++) {
        fill_table();
        assert_true(write_buffer_size(buffer) <= (size_t)4 * TABLE_SIZE);
    }
}

TEST(test_write_buffer_is_bypassed_while_cursors_hold_its_memory) {
    enum { CURSORS = 32 };
    struct engine_cursor *cursors[CURSORS];
    size_t held = 0;
    for (int i = 0; i < CURSORS; i++) {
        put_filler(TABLE_SIZE / 4);
        cursors[i] = engine_cursor_create(buffer, ENGINE_LOCAL);
        held += write_buffer_size(buffer);
        write_oldest();
    }
    for (int i = 0; i < CURSORS; i++) {
        engine_cursor_destroy(cursors[i]);
    }
    assert_in_range(held, 4 * TABLE_SIZE, 5 * TABLE_SIZE + FILLER_SIZE);
    put_filler(TABLE_SIZE / 4);
    assert_int_equal(write_buffer_state(buffer), WRITE_BUFFER_FILLING);
}

TEST(test_write_buffer_full_disk_refuses_writes_and_loses_nothing) {
    put("a", "1");
    fill_table();
    fill_table();
    sim_engine_set_full(store, true);
    write_oldest();
    assert_false(engine_buffer_is_full(buffer));
    assert_int_equal(write_buffer_state(buffer), WRITE_BUFFER_FILLING);
    stage("b", "2");
    assert_int_equal(engine_write(buffer, batch, false), STATUS_NO_SPACE);
    assert_int_equal(engine_flush(buffer), STATUS_NO_SPACE);
    assert_int_equal(lookup(buffer, "a"), '1');
    assert_int_equal(lookup(buffer, "b"), '-');
    sim_engine_set_full(store, false);
    commit();
    assert_int_equal(lookup(store, "a"), '1');
    assert_int_equal(lookup(buffer, "b"), '2');
}

// --- Reads ---

TEST(test_write_buffer_scan_sees_it_without_draining) {
    put("a", "1");
    put("c", "3");
    write_oldest();
    engine_remove(batch, ENGINE_VERSION, SLICE_LITERAL("a"));
    put("b", "2");
    struct engine_cursor *cursor = engine_cursor_create(buffer, ENGINE_VERSION);
    assert_int_equal(seek(cursor, "a"), '2');
    engine_cursor_next(cursor);
    assert_int_equal(engine_cursor_value(cursor).data[0], '3');
    engine_cursor_destroy(cursor);
    assert_int_equal(sim_engine_sequence(store), 1);
}

// Timestamps are inverted, so the smaller suffix is the newer version.
TEST(test_write_buffer_late_version_stays_below_a_newer_one) {
    put("k00000003", "n");
    write_oldest();
    put("k00000005", "o");
    assert_int_equal(lookup(buffer, "k00000000"), 'n');
    assert_int_equal(lookup(buffer, "k00000004"), 'o');
}

TEST(test_write_buffer_does_not_hide_read_errors) {
    put("a", "1");
    write_oldest();
    put("b", "2");
    assert_int_equal(sim_engine_corrupt(store, ENGINE_VERSION, SLICE_LITERAL("a")), STATUS_OK);
    struct engine_cursor *cursor = engine_cursor_create(buffer, ENGINE_VERSION);
    engine_cursor_seek(cursor, SLICE_EMPTY);
    assert_false(engine_cursor_valid(cursor));
    assert_int_equal(engine_cursor_status(cursor), STATUS_CORRUPT);
    engine_cursor_destroy(cursor);
}

static int seen;

static void read_and_write(void) {
    seen = lookup(buffer, "a");
    put("a", "2");
}

TEST(test_write_buffer_is_usable_while_a_table_is_written) {
    put("a", "1");
    seen = 0;
    before_write = read_and_write;
    write_oldest();
    assert_int_equal(seen, '1');
    assert_int_equal(lookup(store, "a"), '1');
    assert_int_equal(lookup(buffer, "a"), '2');
}

TEST(test_write_buffer_cursor_sees_a_table_retired_during_refresh) {
    put("a", "1");
    after_refresh = write_oldest;
    assert_int_equal(lookup(buffer, "a"), '1');
    assert_int_equal(sim_engine_sequence(store), 1);
}

static void store_newer_batch(void) {
    stage("a", "2");
    put("b", "2");
    write_oldest();
}

TEST(test_write_buffer_cursor_never_sees_half_a_batch) {
    put("a", "1");
    before_refresh = store_newer_batch;
    struct engine_cursor *cursor = engine_point_cursor_create(buffer, ENGINE_VERSION);
    assert_int_equal(seek(cursor, "b"), '2');
    assert_int_equal(seek(cursor, "a"), '2');
    engine_cursor_destroy(cursor);
}

static void destroy_filter(struct engine_filter *self) {
    (void)self;
}

// Nothing is durable, so the filter gets no records.
static struct engine_filter *create_filter(struct engine_filters *self, struct engine *engine) {
    static struct engine_filter filter = {.destroy = destroy_filter};
    (void)self;
    seen = lookup(engine, "a");
    return &filter;
}

TEST(test_write_buffer_filters_read_the_store) {
    static struct engine_filters filters = {create_filter};
    engine_set_filters(buffer, &filters);
    put("a", "1");
    sim_engine_compaction_begin(store, NULL);
    assert_int_equal(seen, '-');
    engine_compact(buffer, ENGINE_VERSION, SLICE_LITERAL("a"), SLICE_LITERAL("z"));
    assert_int_equal(seen, '1');
}
