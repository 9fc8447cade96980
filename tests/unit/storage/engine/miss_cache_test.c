// SPDX-License-Identifier: Apache-2.0
// Reads through the miss cache equal those of the store, never block, and end despite any misses.
#include "storage/engine/miss_cache.h"

#include "dataplane/base/prng.h"
#include "storage/engine/rocksdb_engine.h"
#include "tests/lib/fake_jobs.h"
#include "tests/lib/test.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/unit/storage/engine/scratch_dir.h"

#include <stddef.h>

enum { KEY_SIZE = 2 + ENGINE_VERSION_SUFFIX_SIZE, LARGE_SIZE = 1 << 20 };

static struct engine *store;
static struct engine_batch *batch;
static struct miss_cache *cache;
static struct fake_jobs jobs;
static struct buf value;
static struct buf expected;
static uint8_t filler[LARGE_SIZE];

static void open_cache(struct engine *engine) {
    store = engine;
    batch = engine_batch_create(store);
    cache = miss_cache_create(store, batch);
    fake_jobs_init(&jobs);
    miss_cache_begin_turn(cache, &jobs.port, 100);
    buf_init(&value, LARGE_SIZE);
    buf_init(&expected, LARGE_SIZE);
    (void)engine_forbid_blocking(true);
}

static int setup(void **state) {
    (void)state;
    open_cache(sim_engine_create(&(struct sim_engine_options){0}));
    sim_engine_set_misses(store, 1);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    (void)engine_forbid_blocking(false);
    miss_cache_destroy(cache);
    while (jobs.count > 0) {
        fake_jobs_done(&jobs);
    }
    engine_batch_destroy(batch);
    engine_close(store);
    buf_deinit(&value);
    buf_deinit(&expected);
    return 0;
}

TEST_FIXTURE(setup, teardown);

// The result lives until the fourth call after this one.
static struct slice key_of(uint64_t row, uint64_t version) {
    static uint8_t keys[4][KEY_SIZE];
    static uint32_t calls;
    uint8_t *key = keys[calls++ % 4];
    key[0] = (uint8_t)(row >> 8);
    key[1] = (uint8_t)row;
    key[KEY_SIZE - 1] = (uint8_t)version;
    return slice_make(key, KEY_SIZE);
}

static void write_batch(void) {
    assert_int_equal(engine_write(store, batch, false), STATUS_OK);
    engine_batch_clear(batch);
    miss_cache_submit(cache);
}

static void put_rows(enum engine_family family, uint32_t count, size_t size) {
    for (uint32_t i = 0; i < count; i++) {
        engine_put(batch, family, key_of(i, 0), slice_make(filler, size));
    }
    write_batch();
}

static enum status get(struct slice key) {
    return engine_get(miss_cache_engine(cache), ENGINE_EFFECT, key, &value);
}

// --- Against the store ---

// These return whether the cache had an answer.
static bool compare_get(struct slice key) {
    const enum status st = get(key);
    if (st == STATUS_NOT_CACHED) { return false; }
    ENGINE_MAY_BLOCK("the model");
    assert_int_equal(st, engine_get(store, ENGINE_EFFECT, key, &expected));
    assert_true(st != STATUS_OK || slice_equal(buf_slice(&value), buf_slice(&expected)));
    return true;
}

static bool compare_cursors(const struct engine_cursor *cursor, const struct engine_cursor *model,
                            struct slice end) {
    if (engine_cursor_status(cursor) == STATUS_NOT_CACHED) { return false; }
    assert_int_equal(engine_cursor_status(cursor), STATUS_OK);
    const bool found =
        engine_cursor_valid(model) && slice_compare(engine_cursor_key(model), end) < 0;
    assert_int_equal(engine_cursor_valid(cursor), found);
    assert_true(!found || (slice_equal(engine_cursor_key(cursor), engine_cursor_key(model)) &&
                           slice_equal(engine_cursor_value(cursor), engine_cursor_value(model))));
    return true;
}

static void move_model(struct engine_cursor *model, const struct slice *key) {
    ENGINE_MAY_BLOCK("the model");
    if (key != NULL) {
        engine_cursor_seek(model, *key);
    } else {
        engine_cursor_next(model);
    }
}

static bool compare_seek(struct slice key) {
    struct engine_cursor *cursor =
        engine_point_cursor_create(miss_cache_engine(cache), ENGINE_VERSION);
    struct engine_cursor *model = engine_point_cursor_create(store, ENGINE_VERSION);
    engine_cursor_seek(cursor, key);
    move_model(model, &key);
    const bool answered = compare_cursors(cursor, model, SLICE_LITERAL("\xFF"));
    engine_cursor_destroy(cursor);
    engine_cursor_destroy(model);
    return answered;
}

static bool compare_scan(struct slice start, struct slice end) {
    struct engine_cursor *cursor =
        engine_cursor_create_below(miss_cache_engine(cache), ENGINE_EFFECT, end);
    struct engine_cursor *model = engine_cursor_create(store, ENGINE_EFFECT);
    engine_cursor_seek(cursor, start);
    move_model(model, &start);
    bool answered;
    while ((answered = compare_cursors(cursor, model, end)) && engine_cursor_valid(cursor)) {
        engine_cursor_next(cursor);
        move_model(model, NULL);
    }
    engine_cursor_destroy(cursor);
    engine_cursor_destroy(model);
    return answered;
}

static void change_at_random(struct prng *prng) {
    const enum engine_family family = prng_chance(prng, 1, 2) ? ENGINE_EFFECT : ENGINE_VERSION;
    const uint64_t row = prng_below(prng, 12);
    const struct slice key = key_of(row, prng_below(prng, 4));
    const uint64_t stamp = prng_next(prng);
    if (stamp % 40 == 0) {
        engine_remove_range(batch, family, key, key_of(row + 2, 2));
    } else if (stamp % 3 == 0) {
        engine_remove(batch, family, key);
    } else {
        engine_put_parts(batch, family, key, slice_make(&stamp, sizeof(stamp)),
                         slice_make(filler, prng_below(prng, 12000)));
    }
}

TEST(test_reads_equal_the_store_however_jobs_and_writes_interleave) {
    struct prng prng;
    prng_init(&prng, 1);
    uint32_t answers[3] = {0};  // while the store itself gave none
    bool has_run = false;
    for (uint32_t i = 0; i < 200000; i++) {
        const uint32_t one_of = 1 + i / 5000 % 3;
        const uint64_t row = prng_below(&prng, 12);
        const struct slice key = key_of(row, prng_below(&prng, 4));
        const uint64_t step = prng_below(&prng, 10);
        sim_engine_set_misses(store, one_of);
        jobs.refuses = prng_chance(&prng, 1, 20);
        if (step == 0) { answers[0] += compare_get(key) && one_of == 1; }
        if (step == 1) { answers[1] += compare_seek(key) && one_of == 1; }
        if (step == 2) {
            answers[2] += compare_scan(key, key_of(row + 1 + i % 9, 0)) && one_of == 1;
        }
        if (step == 3 && i % 16 == 0) { miss_cache_tick(cache); }
        if (step == 4) {
            change_at_random(&prng);
            miss_cache_prefetch(cache, ENGINE_VERSION, key);
            change_at_random(&prng);
            write_batch();
        }
        if (step >= 5 && jobs.count > 0) {
            (has_run ? fake_jobs_done : fake_jobs_run)(&jobs);
            has_run = !has_run;
        }
    }
    for (int i = 0; i < 3; i++) {
        assert_true(answers[i] > 500);
    }
}

// --- Progress and memory ---

TEST(test_awaited_values_beyond_the_limit_all_arrive) {
    enum { ROWS = 64 };
    put_rows(ENGINE_EFFECT, ROWS, LARGE_SIZE);
    bool got[ROWS] = {0};
    for (uint32_t left = ROWS; left > 0;) {
        const uint32_t before = left;
        for (uint32_t i = 0; i < ROWS; i++) {
            if (!got[i]) { (void)!get(key_of(i, 0)); }
        }
        fake_jobs_finish(&jobs);
        assert_true(miss_cache_size(cache) < MISS_CACHE_SIZE_MAX + 9 * LARGE_SIZE);
        for (uint32_t i = 0; i < ROWS; i++) {
            if (!got[i] && (got[i] = get(key_of(i, 0)) == STATUS_OK)) { left--; }
        }
        assert_true(left < before);
    }
    miss_cache_tick(cache);
    assert_true(miss_cache_size(cache) <= MISS_CACHE_SIZE_MAX);
}

TEST(test_a_scan_reads_ahead_in_growing_pages) {
    put_rows(ENGINE_EFFECT, 4000, 1000);
    while (!compare_scan(key_of(0, 0), key_of(4000, 0))) {
        assert_int_equal(jobs.count, 1);
        fake_jobs_finish(&jobs);
    }
    assert_in_range(jobs.accepted[JOB_URGENT], 4, 8);
}

TEST(test_a_hot_key_keeps_its_newest_version) {
    assert_false(compare_seek(key_of(1, 0)));
    fake_jobs_finish(&jobs);
    for (uint64_t version = 200; version > 0; version--) {
        engine_put(batch, ENGINE_VERSION, key_of(1, version), slice_make(&version, 8));
        write_batch();
        assert_true(compare_seek(key_of(1, 0)));
    }
}

TEST(test_idle_results_are_dropped) {
    assert_int_equal(get(key_of(1, 0)), STATUS_NOT_CACHED);
    fake_jobs_finish(&jobs);
    assert_non_null(batch->observer);
    for (int i = 0; i <= 100; i++) {
        miss_cache_tick(cache);
    }
    assert_int_equal(miss_cache_size(cache), 0);
    assert_null(batch->observer);
}

TEST(test_writes_do_not_keep_an_abandoned_result) {
    assert_false(compare_seek(key_of(1, 0)));
    fake_jobs_finish(&jobs);
    for (uint64_t version = 200; version > 0; version--) {
        engine_put(batch, ENGINE_VERSION, key_of(1, version), SLICE_EMPTY);
        write_batch();
        miss_cache_tick(cache);
    }
    assert_int_equal(miss_cache_size(cache), 0);
}

TEST(test_a_read_error_is_reported_once) {
    put_rows(ENGINE_EFFECT, 1, 1);
    assert_int_equal(sim_engine_corrupt(store, ENGINE_EFFECT, key_of(0, 0)), STATUS_OK);
    assert_int_equal(get(key_of(0, 0)), STATUS_NOT_CACHED);
    fake_jobs_finish(&jobs);
    assert_int_equal(get(key_of(0, 0)), STATUS_CORRUPT);
    assert_int_equal(get(key_of(0, 0)), STATUS_NOT_CACHED);
}

// --- RocksDB ---

// A miss that passed for an absent key would make replicas diverge.
TEST_WITH(test_rocksdb_gets_read_no_block_and_hide_no_miss, NULL, NULL) {
    enum { ROWS = 30000 };
    struct scratch_dir dir;
    char path[600];
    struct err err;
    scratch_dir_init(&dir);
    scratch_dir_join(&dir, "data", path, sizeof(path));
    const struct rocksdb_engine_options options = {ROCKSDB_ENGINE_DATA, path,
                                                   .create_if_missing = true};
    assert_int_equal(rocksdb_engine_open(&options, &store, &err), STATUS_OK);
    rocksdb_engine_stop_compacting(store);
    open_cache(store);
    for (size_t size = 100; size < 103; size++) {  // each file hides a part of the one before
        put_rows(ENGINE_EFFECT, ROWS >> (size - 100), size);
        engine_remove_range(batch, ENGINE_EFFECT, key_of(50 * size, 0), key_of(51 * size, 0));
        write_batch();
        assert_int_equal(engine_flush(store), STATUS_OK);
    }
    uint32_t misses = 0;
    for (uint32_t i = 0; i < ROWS + 100; i += 7) {
        rocksdb_engine_count_blocks(true);
        const uint64_t read = rocksdb_engine_blocks().read;
        misses += get(key_of(i, 0)) == STATUS_NOT_CACHED;
        assert_int_equal(rocksdb_engine_blocks().read, read);
        if (compare_get(key_of(i, 0))) { continue; }
        fake_jobs_finish(&jobs);
        assert_true(compare_get(key_of(i, 0)));
    }
    assert_in_range(misses, 50, ROWS / 7 / 2);
    (void)teardown(state);
    scratch_dir_deinit(&dir);
}
