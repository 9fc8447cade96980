// SPDX-License-Identifier: Apache-2.0
// What counts under a frontier, and what a compaction may drop when it sees only a part.
#include "storage/mvcc/mvcc_gc.h"

#include "tests/lib/test.h"
#include "tests/sim/disk/sim_engine.h"

#include <stddef.h>

enum { GC = 10 };

// A version of one letter.
struct version {
    const char *key;
    uint64_t ts;
    bool deletes;
};

struct stored {
    uint8_t space[MVCC_KEY_SIZE_MAX];
    uint8_t kind;
    struct slice key;
    struct slice value;
};

static void encode(struct version version, struct stored *out) {
    out->kind = version.deletes ? MVCC_DELETE : MVCC_PUT;
    out->key = slice_make(out->space, mvcc_key_encode(slice_from_string(version.key),
                                                      (struct hlc_ts){version.ts}, out->space));
    out->value = slice_make(&out->kind, 1);
}

TEST(test_all_above_the_frontier_counts_and_the_newest_value_below) {
    static const struct {
        struct version version;
        bool counts;
    } walk[] = {{{"a", 12, true}, true},  {{"a", 11, false}, true}, {{"a", 10, false}, true},
                {{"a", 9, false}, false}, {{"b", 10, true}, false}, {{"b", 3, false}, false},
                {{"c", 1, false}, true}};
    struct mvcc_sieve sieve = {.gc = {GC}};
    struct stored stored;
    for (size_t i = 0; i < 2 * (sizeof(walk) / sizeof(walk[0])); i++) {
        encode(walk[i / 2].version, &stored);
        assert_int_equal(mvcc_sieve_counts(&sieve, stored.key, stored.value), walk[i / 2].counts);
    }
}

// Returns one bit for each version of `seen` that is dropped. Both lists end with a zero.
static uint32_t dropped(const struct version *store, const struct version *seen) {
    struct engine *engine = sim_engine_create(&(struct sim_engine_options){0});
    struct engine_batch *batch = engine_batch_create(engine);
    struct stored stored;
    uint32_t bits = 0;
    for (; store->key != NULL; store++) {
        encode(*store, &stored);
        engine_put(batch, ENGINE_VERSION, stored.key, stored.value);
    }
    assert_int_equal(engine_write(engine, batch, true), STATUS_OK);
    struct mvcc_dropper dropper = {{.gc = {GC}},
                                   .view = engine_point_cursor_create(engine, ENGINE_VERSION)};
    for (uint32_t i = 0; seen[i].key != NULL; i++) {
        encode(seen[i], &stored);
        bits |= (uint32_t)mvcc_dropper_drops(&dropper, stored.key, stored.value) << i;
    }
    engine_cursor_destroy(dropper.view);
    engine_batch_destroy(batch);
    engine_close(engine);
    return bits;
}

#define LIST(...) ((const struct version[]){__VA_ARGS__, {0}})

TEST(test_a_delete_stays_while_the_store_has_something_older) {
    const struct version gone = {"a", 9, true};
    const struct version old = {"a", 5, false};
    assert_int_equal(dropped(LIST(gone, old), LIST(gone)), 0);
    assert_int_equal(dropped(LIST(gone, old), LIST(gone, old)), 2);
    assert_int_equal(dropped(LIST(gone), LIST(gone)), 1);
}

TEST(test_a_version_that_the_store_has_removed_hides_nothing) {
    const struct version removed = {"a", 9, false};
    const struct version right = {"a", 5, false};
    assert_int_equal(dropped(LIST(removed, right), LIST(removed, right)), 2);
    assert_int_equal(dropped(LIST(right), LIST(removed, right)), 0);
}

TEST(test_a_version_stays_until_the_frontier_has_reached_its_expiry) {
    for (uint64_t expires = GC; expires <= GC + 1; expires++) {
        struct engine *engine = sim_engine_create(&(struct sim_engine_options){0});
        struct engine_batch *batch = engine_batch_create(engine);
        const struct mvcc_version version = {
            .ts = {5}, .prepared = {5}, .kind = MVCC_PUT, .expires = {expires}};
        mvcc_put_version(batch, SLICE_LITERAL("a"), &version);
        assert_int_equal(engine_write(engine, batch, true), STATUS_OK);
        struct engine_cursor *seen = engine_cursor_create(engine, ENGINE_VERSION);
        struct mvcc_dropper dropper = {{.gc = {GC}},
                                       .view = engine_point_cursor_create(engine, ENGINE_VERSION),
                                       .now = {GC + 5}};
        engine_cursor_seek(seen, SLICE_EMPTY);
        assert_int_equal(
            mvcc_dropper_drops(&dropper, engine_cursor_key(seen), engine_cursor_value(seen)),
            expires == GC);
        engine_cursor_destroy(dropper.view);
        engine_cursor_destroy(seen);
        engine_batch_destroy(batch);
        engine_close(engine);
    }
}
