// SPDX-License-Identifier: Apache-2.0
// Catches up through a chain of small indexes. Timestamps count up from 1, one per write.
#include "txn/changes/changes_index.h"

#include "dataplane/base/prng.h"
#include "storage/mvcc/mvcc.h"
#include "tests/sim/disk/sim_engine.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

enum { WRITES = 3000, LATE_WRITES = 100, STEP = 50, INDEX_SIZE = 10000 };

static struct engine *store;
static struct prng prng;
static uint64_t now;

static void write_key(uint64_t key) {
    struct engine_batch *batch = engine_batch_create(store);
    const struct hlc_ts ts = {++now};
    mvcc_put(batch, slice_make((uint8_t[]){'k', (uint8_t)(key >> 8), (uint8_t)key}, 3), ts, ts,
             SLICE_EMPTY);
    assert_int_equal(engine_write(store, batch, false), STATUS_OK);
    engine_batch_destroy(batch);
}

// Checks that every write is found once, and returns how many versions the scans visited.
static uint64_t catch_up(uint64_t (*key_of)(uint64_t)) {
    store = sim_engine_create(&(struct sim_engine_options){0});
    prng_init(&prng, 1);
    for (now = 0; now < WRITES;) {
        write_key(key_of(now));
    }
    size_t total = 0;
    uint64_t visited = 0;
    struct changes_query query = {CHANGES_WRITES, SLICE_LITERAL("a"), .end = SLICE_LITERAL("z")};
    struct changes_index previous;
    changes_index_init(&previous, &query, HLC_ZERO, &total);
    while (query.after.ts.v < now) {
        struct changes_index index;
        changes_index_init(&index, &query, (struct hlc_ts){now}, &total);
        changes_index_inherit(&index, &previous);
        changes_index_widen(&index, query.after, (struct hlc_ts){now});  // a second reader joins
        while (index.state != CHANGES_LOADED) {
            visited += changes_index_scan(&index, store, STEP);
            changes_index_shrink(&index, INDEX_SIZE);
            if (now < WRITES + LATE_WRITES) { write_key(prng_next(&prng) % WRITES); }
        }
        struct changes_iterator it = changes_set_after(&index.positions, query.after);
        for (; changes_iterator_get(&it) != NULL; changes_iterator_next(&it)) {
            assert_int_equal(changes_iterator_get(&it)->ts.v, ++query.after.ts.v);
        }
        assert_int_equal(query.after.ts.v, index.to->ts.v);
        changes_index_deinit(&previous);
        previous = index;
    }
    changes_index_deinit(&previous);
    assert_int_equal(total, 0);
    engine_close(store);
    return visited;
}

static uint64_t ascending(uint64_t i) {
    return i;
}

static uint64_t scattered(uint64_t i) {
    return prng_next(&prng) % (i + 1);
}

// Scans seek over most versions of these keys.
static uint64_t hot(uint64_t i) {
    return i < WRITES / 3 ? i : WRITES + i % 60;
}

// Regression: every index took a scan of the whole range.
static void test_ascending_keys_need_few_passes(void **state) {
    (void)state;
    assert_in_range(catch_up(ascending), WRITES, 5 * WRITES);
}

static void test_skipping_loses_no_write(void **state) {
    (void)state;
    (void)catch_up(scattered);
    (void)catch_up(hot);
}

// Returns the visits needed to list `count` writes to scattered keys, or their expiry times.
static uint64_t cost_of(enum changes_kind kind, uint64_t count) {
    store = sim_engine_create(&(struct sim_engine_options){0});
    struct engine_batch *batch = engine_batch_create(store);
    for (uint64_t i = 1; i <= count; i++) {
        const uint64_t key = i * 40503;
        mvcc_put_version(batch, slice_make((uint8_t[]){'k', (uint8_t)(key >> 8), (uint8_t)key}, 3),
                         &(struct mvcc_version){
                             .ts = {i}, .prepared = {i}, .kind = MVCC_PUT, .expires = {i + 1}});
    }
    assert_int_equal(engine_write(store, batch, false), STATUS_OK);
    engine_batch_destroy(batch);
    size_t total = 0;
    uint64_t visited = 0;
    struct changes_query query = {kind, SLICE_LITERAL("a"), .end = SLICE_LITERAL("z")};
    struct changes_index previous;
    changes_index_init(&previous, &query, HLC_ZERO, &total);
    while (query.after.ts.v <= count) {
        struct changes_index index;
        changes_index_init(&index, &query, (struct hlc_ts){count + 1}, &total);
        changes_index_inherit(&index, &previous);
        while (index.state != CHANGES_LOADED) {
            visited += changes_index_scan(&index, store, STEP);
            changes_index_shrink(&index, INDEX_SIZE);
        }
        query.after.ts = index.to->ts;
        changes_index_deinit(&previous);
        previous = index;
    }
    changes_index_deinit(&previous);
    engine_close(store);
    return visited;
}

// The manual states this cost. An index has room for 232 positions.
static void test_scattered_keys_need_one_pass_per_index(void **state) {
    (void)state;
    for (uint64_t passes = 4; passes <= 32; passes *= 2) {
        const uint64_t count = passes * 232;
        assert_in_range(cost_of(CHANGES_WRITES, count), (passes - 1) * count, passes * count);
        assert_int_equal(cost_of(CHANGES_EXPIRIES, count), passes * count);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_ascending_keys_need_few_passes),
        cmocka_unit_test(test_scattered_keys_need_one_pass_per_index),
        cmocka_unit_test(test_skipping_loses_no_write)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
