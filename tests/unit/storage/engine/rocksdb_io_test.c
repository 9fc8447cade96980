// SPDX-License-Identifier: Apache-2.0
// RocksDB under a disk quota, which this program imposes by replacing write and statvfs.
#include "dataplane/base/prng.h"
#include "storage/engine/rocksdb_engine.h"
#include "storage/engine/rocksdb_internal.h"
#include "tests/lib/test.h"
#include "tests/unit/storage/engine/scratch_dir.h"

#include <dirent.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

// Builds without jemalloc have a sanitizer, and link a RocksDB whose calls are not redirected.
#if defined(LIGHTCONE_JEMALLOC) && !LIGHTCONE_JEMALLOC
#define REDIRECTED 0
#else
#define REDIRECTED 1
#endif

enum { VALUE_SIZE = 64 << 10, BALLAST_SIZE = 1 << 20, KEYS = 48 };

static struct scratch_dir dir;
static struct ballast *ballast;
static struct cipher *cipher;  // NULL = plain
static struct engine *engine;
static _Atomic uint64_t quota;  // 0 = none
static atomic_uint refusals;
static atomic_uint thefts;  // how often another program will still take the free space
static _Atomic uint64_t disk_size;

static uint64_t used_size(void) {
    uint64_t size = 0;
    DIR *files = opendir(dir.path);
    for (const struct dirent *it = NULL; (it = readdir(files)) != NULL;) {
        struct stat info;
        if (fstatat(dirfd(files), it->d_name, &info, 0) == 0 && S_ISREG(info.st_mode)) {
            size += (uint64_t)info.st_size;
        }
    }
    (void)closedir(files);
    return size;
}

#if REDIRECTED
ssize_t write(int fd, const void *data, size_t size) {
    if (thefts > 0 && used_size() < quota) {
        thefts--;
        quota = used_size();
    }
    const uint64_t limit = quota;
    if (fd > STDERR_FILENO && limit != 0 && used_size() + size > limit) {
        refusals++;
        errno = EDQUOT;
        return -1;
    }
    return syscall(SYS_write, fd, data, size);
}

int statvfs(const char *path, struct statvfs *out) {
    (void)path;
    const fsblkcnt_t blocks = quota != 0 ? 0 : 1 << 20;
    *out =
        (struct statvfs){.f_bsize = 4096, .f_frsize = 4096, .f_bfree = blocks, .f_bavail = blocks};
    out->f_blocks = disk_size / 4096;
    return 0;
}
#endif

static void open_store(bool manual_compaction) {
    ballast = ballast_create(dir.path);
    const struct rocksdb_engine_options options = {.use = ROCKSDB_ENGINE_DATA,
                                                   .path = dir.path,
                                                   .create_if_missing = true,
                                                   .manual_compaction = manual_compaction,
                                                   .ballast = ballast,
                                                   .cipher = cipher};
    struct err err = {0};
    if (rocksdb_engine_open(&options, &engine, &err) != STATUS_OK) { fail_msg("%s", err.message); }
}

static void close_store(void) {
    engine_close(engine);
    ballast_destroy(ballast);
}

static int setup(void **state) {
    (void)state;
    scratch_dir_init(&dir);
    open_store(true);
    ballast_fill(ballast, BALLAST_SIZE);
    return 0;
}

static int setup_encrypted(void **state) {
    cipher = cipher_create();
    return setup(state);
}

static int teardown(void **state) {
    (void)state;
    quota = 0;
    close_store();
    cipher_destroy(cipher);
    cipher = NULL;
    scratch_dir_deinit(&dir);
    return 0;
}

TEST_FIXTURE(setup, teardown);

// Gives the first keys values that do not compress.
static void put(uint8_t count, size_t size) {
    static uint64_t value[VALUE_SIZE / 8];
    struct prng prng;
    prng_init(&prng, 1);
    for (size_t i = 0; i < size / 8; i++) {
        value[i] = prng_next(&prng);
    }
    struct engine_batch *batch = engine_batch_create(engine);
    for (uint8_t key = 1; key <= count; key++) {
        engine_put(batch, ENGINE_LOCAL, slice_make(&key, 1), slice_make(value, size));
    }
    assert_int_equal(engine_write(engine, batch, false), STATUS_OK);
    engine_batch_destroy(batch);
}

static struct engine_pressure pressure(void) {
    struct engine_pressure result;
    engine_pressure(engine, &result);
    return result;
}

TEST(test_the_ballast_covers_a_flush_and_a_restart) {
    if (!REDIRECTED) { skip(); }
    quota = used_size();
    put(2, VALUE_SIZE);
    assert_int_equal(engine_flush(engine), STATUS_OK);
    assert_true(ballast_status(ballast).is_short);
    assert_in_range(ballast_status(ballast).size, BALLAST_SIZE - 3 * VALUE_SIZE, BALLAST_SIZE);
    assert_true(ballast_release(ballast, BALLAST_SIZE));
    assert_false(ballast_release(ballast, 1));
    close_store();
    quota = used_size();
    open_store(true);
    ballast_fill(ballast, BALLAST_SIZE);
    assert_false(ballast_status(ballast).is_short);
}

// Regression: each lost race cost 1 MiB, so a few left no ballast for an erasure.
TEST(test_another_program_gets_little_of_the_ballast) {
    if (!REDIRECTED) { skip(); }
    ballast_fill(ballast, (uint64_t)8 * BALLAST_SIZE);
    put(KEYS, VALUE_SIZE);
    quota = used_size();
    thefts = 3;
    assert_int_equal(engine_flush(engine), STATUS_OK);
    assert_int_equal(thefts, 0);
    assert_in_range(ballast_status(ballast).size, 9 * BALLAST_SIZE / 2, 5 * BALLAST_SIZE);
}

static void *flush(void *out_status) {
    *(enum status *)out_status = engine_flush(engine);
    return NULL;
}

// Returns the status of a flush that has found no space before `then` runs.
static enum status flush_on_full_disk(void (*then)(void)) {
    static enum status status;
    pthread_t thread;
    ballast_fill(ballast, 0);
    put(2, VALUE_SIZE);
    const uint64_t errors = pressure().background_errors;
    refusals = 0;
    quota = 1;
    assert_int_equal(pthread_create(&thread, NULL, flush, &status), 0);
    while (refusals < 3 && pressure().background_errors == errors) {
        (void)usleep(1000);
    }
    then();
    assert_int_equal(pthread_join(thread, NULL), 0);
    return status;
}

static void write_and_free_space(void) {
    if (pressure().background_errors == 0) { put(KEYS, VALUE_SIZE); }
    quota = 0;
}

static void stop_waiting(void) {
    rocksdb_engine_stop_compacting(engine);
}

// Regression: after a failed flush, the store refused committed entries and the node exited.
TEST(test_a_flush_waits_for_space_while_writes_continue) {
    if (!REDIRECTED) { skip(); }
    assert_int_equal(flush_on_full_disk(write_and_free_space), STATUS_OK);
    assert_int_equal(pressure().background_errors, 0);
    assert_int_equal(flush_on_full_disk(stop_waiting), STATUS_NO_SPACE);
}

TEST(test_garbage_is_dropped_after_a_compaction_has_failed) {
    if (!REDIRECTED) { skip(); }
    for (int i = 0; i < 2; i++) {
        put(KEYS, VALUE_SIZE);
        assert_int_equal(engine_flush(engine), STATUS_OK);
    }
    quota = used_size();
    engine_compact(engine, ENGINE_LOCAL, SLICE_LITERAL("\1"), SLICE_LITERAL("z"));
    assert_int_equal(pressure().background_errors, 1);
    put(KEYS, 8);
    assert_int_equal(engine_flush(engine), STATUS_OK);
    engine_compact(engine, ENGINE_LOCAL, SLICE_LITERAL("\1"), SLICE_LITERAL("z"));
    assert_in_range(pressure().files_size, 1, VALUE_SIZE);
}

static void restart_on_full_disk(void) {
    close_store();
    open_store(false);
    ballast_fill(ballast, (uint64_t)8 * BALLAST_SIZE);
}

static void fill_level0(uint64_t count) {
    while (pressure().level0_files < count) {
        quota = used_size();
        put(2, 4096);
        assert_int_equal(engine_flush(engine), STATUS_OK);
    }
}

static uint64_t property(const char *name) {
    uint64_t value = 0;
    assert_int_equal(rocksdb_property_int(((struct rocksdb_engine *)engine)->db, name, &value), 0);
    return value;
}

// Regression: RocksDB blocked writes and flushes until a compaction succeeded.
TEST(test_level0_blocks_nothing_on_a_full_disk) {
    if (!REDIRECTED) { skip(); }
    fill_level0(80);
    restart_on_full_disk();
    assert_int_equal(property("rocksdb.is-write-stopped"), 0);
    assert_int_equal(property("rocksdb.actual-delayed-write-rate"), 0);
    fill_level0(82);
    assert_true(pressure().stalled);
    rocksdb_engine_set_full(engine, true);
    assert_false(pressure().stalled);
    assert_in_range(engine_debt(engine), 500, 800);
    assert_int_equal(flush_on_full_disk(stop_waiting), STATUS_NO_SPACE);
}

// Regression: each attempt added a file to level 0.
TEST(test_futile_sweeps_back_off) {
    if (!REDIRECTED) { skip(); }
    struct rocksdb_engine *store = (struct rocksdb_engine *)engine;
    rocksdb_engine_stop_compacting(engine);  // every sweep fails, and only this thread runs them
    fill_level0(10);
    quota = 0;
    for (int round = 0; round < 2; round++) {
        const uint64_t before = pressure().level0_files;
        struct engine_batch *batch = engine_batch_create(engine);
        engine_remove_range(batch, ENGINE_LOCAL, SLICE_LITERAL("a"), SLICE_LITERAL("b"));
        assert_int_equal(engine_write(engine, batch, false), STATUS_OK);
        engine_batch_destroy(batch);
        for (int i = 0; i < 100; i++) {
            put(1, 8);
            assert_false(rocksdb_ranges__sweep(store));
            assert_in_range(pressure().level0_files - before, 1, 8);
        }
    }
}

// Regression: the MANIFEST grew to 1 GiB. Here each edit adds two large keys to it, and the files
// that replace it find the disk full.
TEST(test_the_manifest_is_bounded_on_a_full_disk) {
    if (!REDIRECTED) { skip(); }
    static const uint8_t bytes[256 << 10] = {1};
    const struct slice key = {bytes, sizeof(bytes)};
    uint8_t round = 0;
    while (++round < 32) {
        ballast_fill(ballast, (uint64_t)8 * BALLAST_SIZE);
        quota = used_size();
        struct engine_batch *batch = engine_batch_create(engine);
        engine_put(batch, ENGINE_LOCAL, key, slice_make(&round, 1));
        assert_int_equal(engine_write(engine, batch, true), STATUS_OK);
        engine_batch_destroy(batch);
        engine_compact(engine, ENGINE_LOCAL, SLICE_LITERAL("\1"), SLICE_LITERAL("z"));
    }
    assert_int_equal(pressure().background_errors, 0);
    ballast_fill(ballast, 0);
    close_store();
    const uint64_t size = used_size();
    quota = 0;
    open_store(true);
    assert_in_range(size, 1, 20 << 20);
    struct buf value;
    buf_init(&value, 1);
    assert_int_equal(engine_get(engine, ENGINE_LOCAL, key, &value), STATUS_OK);
    assert_int_equal(value.data[0], round - 1);
    buf_deinit(&value);
}

// Regression: once the list of live files exceeded 16 MiB, every flush rewrote it.
TEST(test_the_manifest_has_space_for_a_disk_full_of_tables) {
    if (!REDIRECTED) { skip(); }
    close_store();
    disk_size = UINT64_C(1) << 40;
    open_store(true);
    rocksdb_options_t *options = ((struct rocksdb_engine *)engine)->options;
    const uint64_t tables = disk_size / rocksdb_options_get_target_file_size_base(options);
    const uint64_t list_size = tables * 2 * 4096;  // the first and last key of each
    disk_size = 0;
    assert_in_range(rocksdb_options_get_max_manifest_file_size(options), 2 * list_size, 1 << 30);
}

TEST_AGAIN(test_the_ballast_covers_a_flush_and_a_restart, encrypted, setup_encrypted, teardown);
TEST_AGAIN(test_a_flush_waits_for_space_while_writes_continue, encrypted, setup_encrypted,
           teardown);
TEST_AGAIN(test_garbage_is_dropped_after_a_compaction_has_failed, encrypted, setup_encrypted,
           teardown);
TEST_AGAIN(test_the_manifest_is_bounded_on_a_full_disk, encrypted, setup_encrypted, teardown);
