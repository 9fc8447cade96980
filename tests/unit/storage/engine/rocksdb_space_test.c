// SPDX-License-Identifier: Apache-2.0
// The space of removed tables goes back at a pace. Tables are sparse files here, but in the last
// test; the process's own descriptors tell what is held.
#include "storage/engine/rocksdb_space.h"

#include "dataplane/base/mem.h"
#include "storage/engine/rocksdb_internal.h"
#include "tests/lib/test.h"
#include "tests/unit/storage/engine/scratch_dir.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

enum { PATH_SIZE = 1024, TABLE_SIZE = 64 << 20, FILES_LIMIT = 4096 };
#define ROOMY UINT64_MAX

struct fixture {
    struct scratch_dir dir;
    struct rocksdb_space *space;
};

static void limit_files(rlim_t count) {
    struct rlimit limit;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
    limit.rlim_cur = count;
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
}

static int setup(void **state) {
    struct fixture *f = mem_alloc(sizeof(*f));
    limit_files(FILES_LIMIT);
    scratch_dir_init(&f->dir);
    f->space = rocksdb_space__create(f->dir.path);
    *state = f;
    return 0;
}

static int teardown(void **state) {
    struct fixture *f = *state;
    rocksdb_space__destroy(f->space);
    scratch_dir_deinit(&f->dir);
    mem_free(f);
    return 0;
}

TEST_FIXTURE(setup, teardown);

// Counts the descriptors whose file has that text in its name.
static int count_open(const char *text) {
    DIR *dir = opendir("/proc/self/fd");
    assert_non_null(dir);
    int count = 0;
    for (const struct dirent *e = readdir(dir); e != NULL; e = readdir(dir)) {
        char target[PATH_SIZE] = "";
        (void)!readlinkat(dirfd(dir), e->d_name, target, sizeof(target) - 1);
        count += strstr(target, text) != NULL;
    }
    assert_int_equal(closedir(dir), 0);
    return count;
}

static int count_waiting(void) {
    return count_open(".sst (deleted)");
}

static void table_path(const struct fixture *f, int number, char *out) {
    (void)snprintf(out, PATH_SIZE, "%s/%06d.sst", f->dir.path, number);
}

static void add_tables(struct fixture *f, int first, int last, off_t size) {
    for (int number = first; number <= last; number++) {
        char path[PATH_SIZE];
        table_path(f, number, path);
        const int fd = open(path, O_CREAT | O_WRONLY | O_CLOEXEC, 0600);
        assert_int_equal(ftruncate(fd, size), 0);
        assert_int_equal(close(fd), 0);
    }
    // The directory's own time may stand still between two steps of a test.
    const struct timespec times[2] = {{.tv_sec = last}, {.tv_sec = last}};
    assert_int_equal(utimensat(AT_FDCWD, f->dir.path, times, 0), 0);
    rocksdb_space__step(f->space, ROOMY);
}

static void remove_tables(const struct fixture *f, int first, int last) {
    for (int number = first; number <= last; number++) {
        char path[PATH_SIZE];
        table_path(f, number, path);
        assert_int_equal(unlink(path), 0);
    }
}

TEST(test_space_frees_one_large_table_a_step_and_keeps_the_living) {
    struct fixture *f = *state;
    add_tables(f, 1, 10, TABLE_SIZE);
    remove_tables(f, 3, 8);
    for (int left = 6; left > 0; left--) {
        assert_int_equal(count_waiting(), left);
        rocksdb_space__step(f->space, ROOMY);
    }
    assert_int_equal(count_waiting(), 0);
    assert_int_equal(count_open(".sst"), 4);
}

TEST(test_space_frees_small_tables_together) {
    struct fixture *f = *state;
    add_tables(f, 1, 40, 1 << 20);
    remove_tables(f, 1, 40);
    rocksdb_space__step(f->space, ROOMY);
    assert_int_equal(count_waiting(), 8);
}

TEST(test_space_frees_more_when_much_waits) {
    struct fixture *f = *state;
    add_tables(f, 1, 192, TABLE_SIZE);
    remove_tables(f, 1, 192);
    rocksdb_space__step(f->space, ROOMY);
    assert_int_equal(count_waiting(), 189);
}

TEST(test_space_keeps_nothing_from_a_full_disk) {
    struct fixture *f = *state;
    add_tables(f, 1, 10, TABLE_SIZE);
    remove_tables(f, 1, 10);
    rocksdb_space__step(f->space, UINT64_C(2) << 30);
    assert_int_equal(count_waiting(), 2);
    rocksdb_space__step(f->space, 0);
    assert_int_equal(count_waiting(), 0);
}

TEST(test_space_holds_the_newest_tables_within_its_part_of_the_files) {
    struct fixture *f = *state;
    limit_files(128);
    add_tables(f, 1, 30, TABLE_SIZE);
    add_tables(f, 31, 33, TABLE_SIZE);
    remove_tables(f, 1, 25);
    assert_int_equal(count_waiting(), 0);
    assert_int_equal(count_open(".sst"), 8);
    limit_files(FILES_LIMIT);
    add_tables(f, 34, 400, TABLE_SIZE);
    assert_int_equal(count_open(".sst"), ROCKSDB_SPACE_TABLES_MAX);
    rocksdb_space__destroy(f->space);
    f->space = NULL;
    assert_int_equal(count_open(".sst"), 0);
}

static void await_open(int count) {
    for (int ms = 0; count_open(".sst") != count || count_waiting() > 0; ms++) {
        assert_true(ms < 60000);
        (void)usleep(1000);
    }
}

// Goal: a store's own thread holds each table beside RocksDB, and frees a compaction's inputs.
TEST(test_space_of_a_store_goes_back_by_itself) {
    const struct fixture *f = *state;
    const struct rocksdb_engine_options options = {
        .use = ROCKSDB_ENGINE_DATA, .path = f->dir.path, .create_if_missing = true};
    struct engine *engine = NULL;
    struct err err;
    assert_int_equal(rocksdb_engine_open(&options, &engine, &err), STATUS_OK);
    rocksdb_t *db = ((struct rocksdb_engine *)(void *)engine)->db;
    for (int round = 0; round < 2; round++) {
        struct engine_batch *batch = engine_batch_create(engine);
        engine_put(batch, ENGINE_LOCAL, SLICE_LITERAL("key"), SLICE_LITERAL("value"));
        assert_int_equal(engine_write(engine, batch, true), STATUS_OK);
        engine_batch_destroy(batch);
    }
    const rocksdb_livefiles_t *files = rocksdb_livefiles(db);
    assert_true(rocksdb_livefiles_count(files) >= 2);
    await_open(2 * rocksdb_livefiles_count(files));
    rocksdb_livefiles_destroy(files);
    rocksdb_compact_range(db, NULL, 0, NULL, 0);
    files = rocksdb_livefiles(db);
    await_open(2 * rocksdb_livefiles_count(files));
    rocksdb_livefiles_destroy(files);
    engine_close(engine);
    assert_int_equal(count_open(".sst"), 0);
}
