// SPDX-License-Identifier: Apache-2.0
// Walks with a span cache give the results of plain walks, in far fewer steps.
#include "storage/mvcc/mvcc_skip.h"

#include "dataplane/base/checksum.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"
#include "storage/engine/engine_view.h"
#include "storage/engine/rocksdb_engine.h"
#include "storage/engine/write_buffer.h"
#include "tests/lib/mvcc_checks.h"
#include "tests/lib/test.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/unit/storage/engine/scratch_dir.h"

#include <pthread.h>

#define KEY(row) slice_make((uint8_t[]){(uint8_t)((row) >> 8), (uint8_t)(row)}, 2)

enum { END = UINT16_MAX, ROWS = 4000, RANDOM_ROWS = 60 };

static struct engine *store;
static struct engine *cache;
static struct engine_batch *batch;
static struct engine_view view;
static struct mvcc_reader *plain;
static struct mvcc_reader *loop;
static struct mvcc_reader *job;
static struct prng prng;
static uint64_t now;

static void open_on(struct engine *engine) {
    store = engine;
    cache = spans_create(store);
    batch = engine_batch_create(cache);
    engine_view_init(&view, cache, ENGINE_REACH_DISK);
    plain = mvcc_reader_create(store);
    loop = mvcc_reader_create(&view.base);
    job = mvcc_reader_create_bounded(&view.base);
    mvcc_reader_use_spans(loop, cache);
    mvcc_reader_use_spans(job, cache);
    now = 100;
}

static void open_store(void) {
    open_on(sim_engine_create(&(struct sim_engine_options){0}));
}

static void check_spans(void) {
    const char *violation = mvcc_spans_violation(cache);
    if (violation != NULL) { fail_msg("%s", violation); }
}

static void close_cache(void) {
    check_spans();
    mvcc_reader_destroy(plain);
    mvcc_reader_destroy(loop);
    mvcc_reader_destroy(job);
    engine_batch_destroy(batch);
    engine_close(cache);
}

static void close_store(void) {
    close_cache();
    engine_close(store);
}

static void write_batch(void) {
    assert_int_equal(engine_write(cache, batch, false), STATUS_OK);
    engine_batch_clear(batch);
}

static void write_row(uint64_t row, enum mvcc_kind kind, uint64_t expires) {
    now++;
    mvcc_put_version(batch, KEY(row),
                     &(struct mvcc_version){.ts = {now}, .kind = kind, .expires = {expires}});
    write_batch();
}

static void delete_rows(uint64_t start, uint64_t end) {
    for (uint64_t row = start; row < end; row++) {
        write_row(row, MVCC_DELETE, 0);
    }
}

// --- Walks ---

enum kind { FORWARD, REVERSE, ABOVE, KIND_COUNT };

struct walk {
    enum kind kind;
    uint64_t start;
    uint64_t end;
    uint64_t ts;
    uint64_t limit;  // 0 = none
    bool tombstones;
    void (*on_visit)(void);
    // The result:
    enum status status;
    uint64_t count;
    uint64_t last_row;
    uint64_t hash;
    struct hlc_ts soonest;
};

static bool visit_version(void *ctx, const struct mvcc_version *version) {
    struct walk *self = ctx;
    self->hash = hash64_u64(self->hash + version->ts.v) + version->kind;
    if (self->on_visit != NULL) { self->on_visit(); }
    return ++self->count != self->limit;
}

static bool visit_row(void *ctx, struct slice key, const struct mvcc_version *version) {
    struct walk *self = ctx;
    self->last_row = (uint64_t)key.data[0] << 8 | key.data[1];
    self->hash = hash64(key, self->hash);
    return visit_version(ctx, version);
}

static struct walk run_stale(struct mvcc_reader *reader, struct walk walk) {
    const struct mvcc_scan scan = {KEY(walk.start),      KEY(walk.end), {walk.ts},
                                   walk.kind == REVERSE, visit_row,     &walk,
                                   walk.tombstones};
    const struct mvcc_above above = {
        scan.start, scan.end, false, scan.ts, visit_version, &walk, .soonest = &walk.soonest};
    walk.status = walk.kind == ABOVE ? mvcc_above(reader, &above) : mvcc_scan(reader, &scan);
    return walk;
}

static struct walk run(struct mvcc_reader *reader, struct walk walk) {
    mvcc_reader_refresh(reader);
    return run_stale(reader, walk);
}

static struct walk run_within(uint64_t steps, struct walk walk) {
    view.steps = steps;
    walk = run(loop, walk);
    assert_int_equal(walk.status, STATUS_OK);
    view.steps = UINT64_MAX;
    return walk;
}

static struct walk everything(enum kind kind) {
    return (struct walk){kind, .end = END, .ts = now};
}

// --- Against the plain walk ---

static struct slice random_version_key(uint64_t row, uint8_t *out) {
    return slice_make(out, mvcc_key_encode(KEY(row), (struct hlc_ts){prng_below(&prng, now)}, out));
}

static void remove_randomly(uint64_t row) {
    uint8_t keys[2][MVCC_KEY_SIZE_MAX];
    const struct slice from = random_version_key(row, keys[0]);
    struct engine_cursor *cursor = engine_cursor_create(store, ENGINE_VERSION);
    engine_cursor_seek(cursor, from);
    if (prng_chance(&prng, 1, 4)) {
        engine_remove_range(batch, ENGINE_VERSION, from, random_version_key(row + 2, keys[1]));
    } else if (engine_cursor_valid(cursor)) {
        engine_remove(batch, ENGINE_VERSION, engine_cursor_key(cursor));
    }
    engine_cursor_destroy(cursor);
}

static uint64_t random_ts(void) {
    return prng_chance(&prng, 2, 3) ? now : now - prng_below(&prng, 90);
}

static void write_randomly(void) {
    const uint64_t row = prng_below(&prng, RANDOM_ROWS);
    const uint64_t choice = prng_below(&prng, 30);
    now++;
    struct mvcc_version version = {.ts = {random_ts()},
                                   .kind = choice < 8 ? MVCC_PUT : MVCC_DELETE};
    if (choice < 6) { version.expires.v = version.ts.v + prng_between(&prng, 1, 30); }
    if (choice == 8) {
        version.retained = true;
        version.meta = SLICE_LITERAL("m");
    }
    if (choice < 26) {
        mvcc_put_version(batch, KEY(row), &version);
    } else {
        remove_randomly(row);
    }
    if (prng_chance(&prng, 3, 4)) { write_batch(); }
}

static void walk_randomly(void) {
    struct walk walk = everything((enum kind)prng_below(&prng, KIND_COUNT));
    if (prng_chance(&prng, 1, 2)) { walk.start = prng_below(&prng, RANDOM_ROWS); }
    if (prng_chance(&prng, 1, 2)) { walk.end = prng_below(&prng, RANDOM_ROWS); }
    walk.ts = random_ts();
    walk.limit = prng_below(&prng, 4);
    walk.tombstones = prng_chance(&prng, 1, 4);
    view.steps = prng_chance(&prng, 1, 4) ? prng_below(&prng, 30) : UINT64_MAX;
    const struct walk expected = run(plain, walk);
    if (prng_chance(&prng, 1, 10)) { walk.on_visit = write_randomly; }
    if (prng_chance(&prng, 1, 10)) { (void)run_stale(loop, everything(walk.kind)); }
    const struct walk found = run(prng_chance(&prng, 1, 2) ? loop : job, walk);
    if (found.status == STATUS_NOT_CACHED && view.steps == 0) { return; }
    assert_int_equal(found.status, STATUS_OK);
    assert_int_equal(found.hash, expected.hash);
    assert_int_equal(found.soonest.v, expected.soonest.v);
}

static void compare_randomly(uint32_t seed) {
    prng_init(&prng, seed);
    mark_reset_all();
    spans_set_limits(cache, (struct spans_limits){seed % 4 == 1 ? 1000 : 100000, 1 + seed % 3});
    for (int i = 0; i < 600; i++) {
        write_randomly();
        walk_randomly();
        check_spans();
    }
    assert_true(mark_count("mvcc.span_skipped") > 100);
}

TEST(test_random_walks_match_plain_walks) {
    for (uint32_t seed = 0; seed < 30; seed++) {
        open_store();
        compare_randomly(seed);
        close_store();
    }
}

// --- Races ---

static void *walk_until_stopped(void *stop) {
    struct mvcc_reader *reader = mvcc_reader_create_bounded(cache);
    mvcc_reader_use_spans(reader, cache);
    for (uint32_t i = 0; !atomic_load((atomic_bool *)stop); i++) {
        (void)run(reader, (struct walk){i % KIND_COUNT, .end = END, .ts = HLC_MAX.v});
    }
    mvcc_reader_destroy(reader);
    return NULL;
}

TEST(test_rocksdb_with_a_walker_thread_matches_plain_walks) {
    struct scratch_dir dir;
    char path[600];
    struct err err;
    struct engine *rocksdb = NULL;
    scratch_dir_init(&dir);
    scratch_dir_join(&dir, "data", path, sizeof(path));
    const struct rocksdb_engine_options options = {ROCKSDB_ENGINE_DATA, path,
                                                   .create_if_missing = true};
    assert_int_equal(rocksdb_engine_open(&options, &rocksdb, &err), STATUS_OK);
    open_on(write_buffer_create(rocksdb, 1 << 20));
    compare_randomly(0);
    static atomic_bool stop;
    pthread_t thread;
    assert_int_equal(pthread_create(&thread, NULL, walk_until_stopped, &stop), 0);
    for (int i = 0; i < 600; i++) {
        write_randomly();
        const struct walk walk = everything(FORWARD);
        assert_int_equal(run_within(UINT64_MAX, walk).hash, run(plain, walk).hash);
    }
    atomic_store(&stop, true);
    assert_int_equal(pthread_join(thread, NULL), 0);
    close_cache();
    write_buffer_discard(store);
    engine_close(rocksdb);
    scratch_dir_deinit(&dir);
}

static const struct engine_ops *store_ops;

static enum status walk_then_write(struct engine *engine, struct engine_batch *inner, bool sync) {
    engine->ops = store_ops;
    assert_int_equal(run(job, everything(FORWARD)).count, 0);
    return engine_write(engine, inner, sync);
}

TEST(test_walk_during_a_write_does_not_hide_it) {
    open_store();
    delete_rows(0, 100);
    store_ops = store->ops;
    struct engine_ops ops = *store_ops;
    ops.write = walk_then_write;
    store->ops = &ops;
    write_row(50, MVCC_PUT, 0);
    assert_int_equal(run_within(10, everything(FORWARD)).count, 1);
    close_store();
}

static void append_rows(void) {
    for (uint64_t row = ROWS; row < ROWS + 100; row++) {
        write_row(row, MVCC_PUT, 0);
    }
}

TEST(test_writes_during_a_walk_leave_the_rest_of_its_span) {
    open_store();
    write_row(0, MVCC_PUT, 0);
    delete_rows(1, ROWS);
    struct walk walk = everything(FORWARD);
    walk.on_visit = append_rows;
    assert_int_equal(run(job, walk).count, 1);
    assert_int_equal(run_within(110, everything(FORWARD)).count, 101);
    close_store();
}

// --- Steps ---

static uint64_t nth(enum kind kind, uint64_t n) {
    return kind == REVERSE ? END - 1 - n : n;
}

// ABOVE is a follower, which only validates.
static void expect_head(enum kind kind, uint64_t n, uint64_t ts, uint64_t steps) {
    const struct walk found =
        run_within(steps, (struct walk){kind, 0, kind == ABOVE ? n + 1 : END, ts, .limit = 1});
    assert_int_equal(found.count, kind != ABOVE || ts < now);
    if (kind != ABOVE) { assert_int_equal(found.last_row, nth(kind, n)); }
}

static void run_queue(enum kind kind, bool expires, uint64_t backlog) {
    open_store();
    const uint64_t spacing = (uint64_t)2 * ROWS;
    for (uint64_t head = 0, tail = 0; head < ROWS; head++) {
        for (; tail < min_u64(head + backlog, ROWS); tail++) {
            write_row(nth(kind, tail), MVCC_PUT, expires ? (tail + 1) * spacing : 0);
        }
        expect_head(kind, head, now, head < 40 ? 80 : 12);
        if (!expires) { write_row(nth(kind, head), MVCC_DELETE, 0); }
        now = (head + 1) * spacing;
        if (backlog == 1) { assert_int_equal(run_within(80, everything(kind)).count, 0); }
    }
    assert_in_range(spans_peek(cache)->count, 1, 32);
    close_store();
}

TEST(test_queue_takes_a_constant_number_of_steps) {
    for (enum kind kind = 0; kind < KIND_COUNT; kind++) {
        for (int expires = 0; expires < 2; expires++) {
            run_queue(kind, expires, 1);
            run_queue(kind, expires, ROWS);
        }
    }
}

TEST(test_older_snapshot_pays_only_for_its_age) {
    for (enum kind kind = 0; kind < KIND_COUNT; kind++) {
        open_store();
        for (uint64_t n = 0; n < ROWS; n++) {
            write_row(nth(kind, n), MVCC_PUT, 0);
        }
        for (uint64_t head = 0; head < ROWS; head++) {
            expect_head(kind, head, now, 80);
            const uint64_t age = 1 + head % 199;
            if (head > age && head % 7 == 0) {
                expect_head(kind, head - age, now - age, 80 + 4 * age);
            }
            write_row(nth(kind, head), MVCC_DELETE, 0);
        }
        close_store();
    }
}

TEST(test_abandoned_walk_helps_the_next) {
    open_store();
    delete_rows(0, ROWS);
    view.steps = ROWS * 3 / 4;
    assert_int_equal(run(job, everything(FORWARD)).status, STATUS_NOT_CACHED);
    assert_int_equal(run_within(ROWS * 3 / 4, everything(FORWARD)).count, 0);
    close_store();
}

TEST(test_appends_inside_a_span_keep_few_fragments) {
    open_store();
    delete_rows(0, 500);
    delete_rows(END - 500, END);
    assert_int_equal(run(loop, everything(FORWARD)).count, 0);
    append_rows();
    assert_in_range(spans_peek(cache)->count, 2, 16);
    assert_int_equal(run_within(110, everything(REVERSE)).count, 100);
    close_store();
}

static void write_histories(uint64_t start, uint64_t end, int versions) {
    for (uint64_t row = start; row < end; row++) {
        for (int i = 0; i < versions; i++) {
            write_row(row, MVCC_PUT, 0);
        }
    }
}

TEST(test_long_histories_cost_about_one_move_each) {
    open_store();
    write_histories(0, 100, 10);
    assert_int_equal(run_within(140, everything(ABOVE)).count, 0);
    assert_int_equal(run_within(140, everything(FORWARD)).count, 100);
    // Short histories get steps again: two moves, but cheaper than one seek.
    write_histories(100, 300, 2);
    assert_int_equal(run(loop, everything(FORWARD)).count, 300);
    assert_in_range(UINT64_MAX - view.steps, 450, 540);
    close_store();
}
