// SPDX-License-Identifier: Apache-2.0
// The index beside a plain table of which records exist, while it overflows and drains.
#include "txn/outbox/outbox_index.h"

#include "dataplane/base/prng.h"
#include "storage/engine/miss_cache.h"
#include "tests/lib/fake_jobs.h"
#include "tests/sim/disk/sim_engine.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

enum { FIRST = 10, END = 240, KEY_SIZE = OUTBOX_INDEX_SIZE_MAX / 64 };

static void compare(struct outbox_index *index, const bool *there, uint32_t stride) {
    struct outbox_reader reader;
    assert_int_equal(outbox_reader_open(&reader, index), STATUS_OK);
    for (uint32_t at = FIRST; at < END; at += stride) {
        const enum status st = outbox_reader_find(&reader, slice_make(&(uint8_t){(uint8_t)at}, 1));
        while (at < END && !there[at]) {
            at++;
        }
        assert_int_equal(st, at < END ? STATUS_OK : STATUS_NOT_FOUND);
        if (at == END) { break; }
        struct slice value;
        assert_int_equal(outbox_reader_value(&reader, &value), STATUS_OK);
        assert_true(reader.key.data[0] == at && value.data[0] == at);
    }
    outbox_reader_close(&reader);
}

static void test_outbox_index_shows_what_the_store_holds(void **state) {
    (void)state;
    struct engine *engine = sim_engine_create(&(struct sim_engine_options){0});
    struct engine_batch *batch = engine_batch_create(engine);
    const uint8_t bounds[] = {FIRST, END};
    struct outbox_index *index =
        outbox_index_create(engine, slice_make(bounds, 1), slice_make(bounds + 1, 1));
    bool there[256] = {false};
    uint8_t bytes[KEY_SIZE] = {0};
    const struct slice key = slice_make(bytes, sizeof(bytes));
    struct prng prng;
    prng_init(&prng, 1);
    for (uint32_t step = 0; step < 12000; step++) {
        const uint8_t at = bytes[0] = (uint8_t)prng_below(&prng, 256);
        there[at] = prng_chance(&prng, step / 1500 % 2 == 0 ? 4 : 0, 5);
        engine_remove(batch, ENGINE_EFFECT, key);
        if (there[at]) { engine_put(batch, ENGINE_EFFECT, key, slice_make(bytes, 1)); }
        if (at >= FIRST && at < END) { outbox_index_note(index, key, there[at]); }
        if (!prng_chance(&prng, 1, 20)) { continue; }
        assert_int_equal(engine_write(engine, batch, false), STATUS_OK);
        engine_batch_clear(batch);
        compare(index, there, 1);
        compare(index, there, (uint32_t)prng_between(&prng, 2, 20));
    }
    outbox_index_destroy(index);
    engine_batch_destroy(batch);
    engine_close(engine);
}

static enum status read_first(struct outbox_index *index, struct slice from) {
    struct outbox_reader reader;
    struct slice value;
    assert_int_equal(outbox_reader_open(&reader, index), STATUS_OK);
    assert_int_equal(outbox_reader_find(&reader, from), STATUS_OK);
    const enum status st = outbox_reader_value(&reader, &value);
    outbox_reader_close(&reader);
    return st;
}

// Regression: pages that were read ahead could not be evicted, so no other job started.
static void test_reading_ahead_holds_up_no_other_read(void **state) {
    (void)state;
    static const uint8_t large[256 << 10];
    struct engine *store = sim_engine_create(&(struct sim_engine_options){0});
    struct engine_batch *batch = engine_batch_create(store);
    for (uint8_t i = 0; i < 160; i++) {
        engine_put(batch, ENGINE_EFFECT, slice_make(&i, 1), slice_make(large, sizeof(large)));
    }
    assert_int_equal(engine_write(store, batch, false), STATUS_OK);
    engine_batch_clear(batch);
    struct miss_cache *cache = miss_cache_create(store, batch);
    struct outbox_index *index =
        outbox_index_create(miss_cache_engine(cache), SLICE_LITERAL("\0"), SLICE_LITERAL("\xFF"));
    assert_int_equal(read_first(index, SLICE_EMPTY), STATUS_OK);
    struct fake_jobs jobs;
    fake_jobs_init(&jobs);
    miss_cache_begin_turn(cache, &jobs.port, 100);
    sim_engine_set_misses(store, 1);
    for (uint8_t i = 0; i < 160; i += 40) {
        assert_int_equal(read_first(index, slice_make(&i, 1)), STATUS_NOT_CACHED);
        fake_jobs_finish(&jobs);
        assert_int_equal(read_first(index, slice_make(&i, 1)), STATUS_OK);
        assert_int_equal(read_first(index, slice_make(&(uint8_t){(uint8_t)(i + 20)}, 1)),
                         STATUS_OK);
    }
    outbox_index_destroy(index);
    miss_cache_destroy(cache);
    engine_batch_destroy(batch);
    engine_close(store);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_outbox_index_shows_what_the_store_holds),
        cmocka_unit_test(test_reading_ahead_holds_up_no_other_read),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
