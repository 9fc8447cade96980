// SPDX-License-Identifier: Apache-2.0
// The blocks that digests and snapshots pin in RocksDB, when every file has a large value.
#include "storage/engine/rocksdb_engine.h"
#include "tests/lib/fake_jobs.h"
#include "tests/unit/storage/engine/scratch_dir.h"
#include "tests/unit/txn/apply/apply_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#define ONE ((struct shard_id){16})

enum { FILES = 4, VALUE_SIZE = 250000 };

static struct scratch_dir dir;
static struct fixture f;
static struct fake_jobs jobs;
static const struct state_machine *m;

static struct log_entry next_entry(struct slice payload) {
    f.clock.v++;
    return (struct log_entry){.index = m->applied(m->ctx, ONE) + 1,
                              .term = 1,
                              .shard_epoch = apply_range(f.apply, ONE).epoch,
                              .timestamp = f.clock,
                              .kind = LOG_ENTRY_COMMAND,
                              .cluster_version = fixture_version,
                              .payload = payload};
}

static void write_file(uint32_t number) {
    static char value[VALUE_SIZE];
    memset(value, 'v', sizeof(value) - 1);
    const char key[] = {(char)('a' + number), 0};
    const struct log_entry entry =
        next_entry(fixture_commit(&f, fixture_id(number + 1), OPS(PUT(key, value))));
    struct apply_result result;
    m->apply(m->ctx, ONE, &entry, &result);
    m->end(m->ctx);
    assert_int_equal(result.status, STATUS_OK);
    assert_int_equal(engine_flush(f.engine), STATUS_OK);
}

static void split(uint32_t number) {
    const uint8_t key[] = {0, 0, 0, 1, (uint8_t)('z' - number)};
    const struct log_entry entry = next_entry(SLICE_EMPTY);
    const struct shard_split at = {{ONE.v + 1 + number}, .key = slice_make(key, sizeof(key))};
    const struct state_split order = {&entry, &at, 1, .base = SLICE_LITERAL("base")};
    struct apply_result result;
    m->split(m->ctx, ONE, &order, &result);
    m->end(m->ctx);
    assert_int_equal(result.status, STATUS_OK);
}

static void open_store(bool splits) {
    scratch_dir_init(&dir);
    // No large block fits this cache, so it holds only pinned ones.
    const struct rocksdb_engine_options options = {.use = ROCKSDB_ENGINE_DATA,
                                                   .path = dir.path,
                                                   .create_if_missing = true,
                                                   .manual_compaction = true,
                                                   .cache_size = VALUE_SIZE / 4};
    struct engine *engine = NULL;
    struct err err;
    assert_int_equal(rocksdb_engine_open(&options, &engine, &err), STATUS_OK);
    fixture_open(&f, engine);
    m = f.machine;
    apply_set_epoch(f.apply, ONE, 1);
    apply_set_range(f.apply, ONE, SLICE_LITERAL("\0\0\0\1"), SLICE_LITERAL("\0\0\0\2"));
    for (uint32_t i = 0; i < FILES; i++) {
        write_file(i);
        if (splits) { split(i); }
    }
    fake_jobs_init(&jobs);
    apply_set_jobs(f.apply, &jobs.port);
}

static int teardown(void **state) {
    (void)state;
    fake_jobs_finish(&jobs);
    fixture_close(&f);
    engine_close(f.engine);
    scratch_dir_deinit(&dir);
    return 0;
}

static uint64_t pinned_blocks(void) {
    struct engine_pressure pressure;
    engine_pressure(f.engine, &pressure);
    return pressure.cache_size / VALUE_SIZE;
}

static uint64_t peak_of_digest(void) {
    uint64_t peak = 0;
    struct state_digest *view = m->digest_open(m->ctx, ONE);
    for (struct state_digest_slice slice = {0}; !slice.last; fake_jobs_finish(&jobs)) {
        const enum status st = m->digest_next(m->ctx, view, 1, &slice);
        assert_true(st == STATUS_OK || st == STATUS_NOT_CACHED);
        if (pinned_blocks() > peak) { peak = pinned_blocks(); }
    }
    m->digest_close(m->ctx, view);
    return peak;
}

static void test_a_digest_pins_one_block_per_file(void **state) {
    (void)state;
    open_store(false);
    assert_int_equal(peak_of_digest(), FILES);
}

static void test_splits_do_not_multiply_the_pinned_blocks(void **state) {
    (void)state;
    open_store(true);
    assert_in_range(peak_of_digest(), FILES, 2 * FILES);
}

static void test_a_snapshot_pins_one_block_per_file(void **state) {
    (void)state;
    open_store(false);
    uint64_t peak = 0;
    struct buf chunks;
    buf_init(&chunks, (size_t)2 * FILES * VALUE_SIZE);
    struct state_export *export = m->export_open(m->ctx, ONE);
    for (bool last = false; !last; fake_jobs_finish(&jobs)) {
        const enum status st = m->export_next(m->ctx, export, 1, &chunks, &last);
        assert_true(st == STATUS_OK || st == STATUS_NOT_CACHED);
        if (pinned_blocks() > peak) { peak = pinned_blocks(); }
    }
    m->export_close(m->ctx, export);
    buf_deinit(&chunks);
    assert_int_equal(peak, FILES);
}

static void test_a_closed_digest_pins_nothing_while_its_job_waits(void **state) {
    (void)state;
    open_store(false);
    struct state_digest_slice slice;
    struct state_digest *view = m->digest_open(m->ctx, ONE);
    assert_int_equal(m->digest_next(m->ctx, view, 1, &slice), STATUS_NOT_CACHED);
    do {
        fake_jobs_finish(&jobs);
        assert_int_equal(m->digest_next(m->ctx, view, 1, &slice), STATUS_OK);
    } while (pinned_blocks() == 0 && !slice.last);
    assert_int_equal(pinned_blocks(), FILES);
    m->digest_close(m->ctx, view);
    assert_int_equal(jobs.count, 1);
    assert_int_equal(pinned_blocks(), 0);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_a_digest_pins_one_block_per_file, teardown),
        cmocka_unit_test_teardown(test_splits_do_not_multiply_the_pinned_blocks, teardown),
        cmocka_unit_test_teardown(test_a_snapshot_pins_one_block_per_file, teardown),
        cmocka_unit_test_teardown(test_a_closed_digest_pins_nothing_while_its_job_waits, teardown),
    };
    int failed = 0;
    FIXTURE_RUN_BOTH(failed, tests);
    return failed;
}
