// SPDX-License-Identifier: Apache-2.0
// The copy of a RocksDB log, on a simulated directory. A sim_engine stands in for RocksDB.
#include "api/node/migrate/migrate_log.h"

#include "dataplane/codec/codec.h"
#include "tests/lib/test.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/sim/disk/sim_log.h"

#include <string.h>

#define OLD_FILE "000004.log"

enum { SEGMENT_SIZE = 8192, RECORDS = 40, KEY_SIZE = SIM_LOG_ENTRY_KEY_SIZE };

static struct slice make_key(uint64_t index, uint8_t out[KEY_SIZE]) {
    codec_store_be64(out, 1);
    out[8] = 3;
    codec_store_be64(out + 9, index);
    return slice_make(out, KEY_SIZE);
}

// One record is larger than a segment.
static struct engine *old_store(void) {
    static uint8_t value[2 * SEGMENT_SIZE];
    struct engine *store = sim_engine_create(&(struct sim_engine_options){0});
    struct engine_batch *batch = engine_batch_create(store);
    for (uint64_t index = 1; index <= RECORDS; index++) {
        memset(value, (int)index, sizeof(value));
        engine_put(batch, ENGINE_LOG, make_key(index, (uint8_t[KEY_SIZE]){0}),
                   slice_make(value, index == RECORDS / 2 ? sizeof(value) : 17 * index));
    }
    assert_int_equal(engine_write(store, batch, true), STATUS_OK);
    engine_batch_destroy(batch);
    return store;
}

static struct seglog_dir *old_directory(void) {
    struct seglog_dir *dir = sim_dir_create();
    sim_dir_put(dir, SEGLOG_MANIFEST, SLICE_LITERAL("MANIFEST-000005\n"));
    sim_dir_put(dir, OLD_FILE, SLICE_LITERAL("records"));
    return dir;
}

static struct seglog_options options_for(struct seglog_dir *dir) {
    static uint64_t random;
    return (struct seglog_options){dir, SEGMENT_SIZE, SEGMENT_SIZE, ++random << 32, NULL};
}

static enum status copy(struct seglog_dir *dir, struct engine *source) {
    const struct seglog_options options = options_for(dir);
    return migrate_log_copy(&options, source);
}

// Does what a second `lightconed migrate` would, checks the result, and destroys the directory.
static void assert_can_finish(struct seglog_dir *dir) {
    if (migrate_log_is_rocksdb(dir)) {
        assert_true(sim_dir_get(dir, OLD_FILE).size > 0);
        assert_int_equal(copy(dir, old_store()), STATUS_OK);
    } else {
        migrate_log_remove_old_files(dir);
    }
    assert_false(migrate_log_has_old_files(dir));
    const struct seglog_options options = options_for(dir);
    struct seglog *log = NULL;
    struct err err = {0};
    if (seglog_open(&options, &log, &err) != STATUS_OK) { fail_msg("%s", err.message); }
    struct engine *expected = old_store();
    assert_int_equal(sim_log_digest(seglog_engine(log)), sim_log_digest(expected));
    engine_close(expected);
    engine_close(seglog_engine(log));
    sim_dir_destroy(dir);
}

TEST(test_migrate_log_survives_a_crash_at_any_step) {
    struct prng prng;
    prng_init(&prng, 1);
    struct seglog_dir *dir = old_directory();
    assert_int_equal(copy(dir, old_store()), STATUS_OK);
    for (uint32_t step = 0; step <= sim_dir_steps(dir); step++) {
        for (uint32_t i = 0; i < 4; i++) {
            struct seglog_dir *crashed = sim_dir_clone(dir);
            if (i == 0) {
                sim_dir_kill(crashed, step);
            } else {
                sim_dir_crash(crashed, step, &prng);
            }
            assert_can_finish(crashed);
        }
    }
    sim_dir_destroy(dir);
}

static void assert_only_old_files(struct seglog_dir *dir) {
    assert_true(migrate_log_is_rocksdb(dir));
    assert_true(sim_dir_get(dir, OLD_FILE).size > 0);
    assert_null(sim_dir_name(dir, 2));
}

TEST(test_migrate_log_keeps_the_old_log_after_an_error) {
    struct seglog_dir *dir = old_directory();
    struct engine *corrupt = old_store();
    const struct slice key = make_key(RECORDS - 1, (uint8_t[KEY_SIZE]){0});
    assert_int_equal(sim_engine_corrupt(corrupt, ENGINE_LOG, key), STATUS_OK);
    assert_int_equal(copy(dir, corrupt), STATUS_CORRUPT);
    assert_only_old_files(dir);

    sim_dir_set_full(dir, true);
    assert_int_equal(copy(dir, old_store()), STATUS_NO_SPACE);
    assert_only_old_files(dir);
    sim_dir_set_full(dir, false);
    assert_can_finish(dir);
}

// Taking it for RocksDB's would risk its segments.
TEST(test_migrate_log_leaves_a_corrupt_manifest_alone) {
    struct seglog_dir *dir = sim_dir_create();
    assert_false(migrate_log_is_rocksdb(dir));
    sim_dir_put(dir, SEGLOG_MANIFEST, SLICE_LITERAL("lightcone log segmentz\n"));
    assert_false(migrate_log_is_rocksdb(dir));
    sim_dir_destroy(dir);
}
