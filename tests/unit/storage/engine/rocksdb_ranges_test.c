// SPDX-License-Identifier: Apache-2.0
// Rows removed by range, and blocks that cannot be read at the border of two files: no cursor may
// take either for the end, or for the other.
#include "dataplane/base/mem.h"
#include "storage/engine/engine_fault.h"
#include "storage/engine/engine_view.h"
#include "storage/engine/rocksdb_engine.h"
#include "storage/engine/rocksdb_internal.h"
#include "storage/engine/rocksdb_rewrite.h"
#include "tests/unit/storage/engine/scratch_dir.h"

#include <rocksdb/c.h>

#include <dirent.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

enum {
    PATH_SIZE = sizeof(((struct scratch_dir *)0)->path),
    ROWS = 4000,
    FILES_MAX = 64,
    FILE_SIZE = 64 << 10,
};

struct fixture {
    struct scratch_dir dir;
    char path[PATH_SIZE];
    char copy[PATH_SIZE];
    char files[FILES_MAX][PATH_SIZE + 300];  // tables of the store, in key order
    int file_count;
};

static int setup(void **state) {
    struct fixture *f = mem_alloc(sizeof(*f));
    scratch_dir_init(&f->dir);
    scratch_dir_join(&f->dir, "store", f->path, sizeof(f->path));
    scratch_dir_join(&f->dir, "copy", f->copy, sizeof(f->copy));
    *state = f;
    return 0;
}

static int teardown(void **state) {
    struct fixture *f = *state;
    scratch_dir_deinit(&f->dir);
    mem_free(f);
    return 0;
}

static struct engine *open_at(const char *path, enum rocksdb_engine_use use) {
    struct engine *engine = NULL;
    struct err err = {0};
    // RocksDB 9 would compact the range deletions before the code under test can.
    const struct rocksdb_engine_options options = {.use = use,
                                                   .path = path,
                                                   .create_if_missing = true,
                                                   .cache_size = 1 << 20,
                                                   .manual_compaction = true};
    if (rocksdb_engine_open(&options, &engine, &err) != STATUS_OK) { fail_msg("%s", err.message); }
    return engine;
}

static struct slice key_at(int i, char out[16]) {
    (void)snprintf(out, 16, "k%05d", i);
    return slice_from_string(out);
}

static enum engine_family family_of(enum rocksdb_engine_use use) {
    return use == ROCKSDB_ENGINE_LOG ? ENGINE_LOG : ENGINE_LOCAL;
}

static void put_rows(struct engine *engine, enum engine_family family, int first, int end) {
    char key[16];
    uint8_t value[100];
    struct engine_batch *batch = engine_batch_create(engine);
    for (int i = first; i < end; i++) {
        memset(value, 'a' + i % 26, sizeof(value));
        engine_put(batch, family, key_at(i, key), slice_make(value, sizeof(value)));
    }
    assert_int_equal(engine_write(engine, batch, false), STATUS_OK);
    engine_batch_destroy(batch);
}

static void remove_rows(struct engine *engine, enum engine_family family, int first, int end) {
    char low[16];
    char high[16];
    struct engine_batch *batch = engine_batch_create(engine);
    engine_remove_range(batch, family, key_at(first, low), key_at(end, high));
    assert_int_equal(engine_write(engine, batch, false), STATUS_OK);
    engine_batch_destroy(batch);
}

// --- RocksDB itself, as another program would open the store ---

static rocksdb_options_t *raw_options(void) {
    rocksdb_options_t *options = rocksdb_options_create();
    rocksdb_options_set_compression(options, rocksdb_no_compression);
    rocksdb_options_set_target_file_size_base(options, FILE_SIZE);
    rocksdb_options_set_level_compaction_dynamic_level_bytes(options, 1);
    return options;
}

static rocksdb_t *raw_open(const char *path) {
    char *error = NULL;
    rocksdb_options_t *options = raw_options();
    rocksdb_t *db = rocksdb_open(options, path, &error);
    rocksdb_options_destroy(options);
    if (error != NULL) { fail_msg("%s", error); }
    return db;
}

static void remember_files(struct fixture *f, rocksdb_t *db) {
    const rocksdb_livefiles_t *files = rocksdb_livefiles(db);
    f->file_count = rocksdb_livefiles_count(files);
    assert_in_range(f->file_count, 4, FILES_MAX);
    for (int i = 0; i < f->file_count; i++) {
        (void)snprintf(f->files[i], sizeof(f->files[i]), "%s%s", f->path,
                       rocksdb_livefiles_name(files, i));
        assert_true(rocksdb_livefiles_level(files, i) > 0);
    }
    rocksdb_livefiles_destroy(files);
}

// A store with all rows in one level of several files.
static void make_store_of(struct fixture *f, enum rocksdb_engine_use use, int rows) {
    struct engine *engine = open_at(f->path, use);
    for (int turn = 0; turn < 2; turn++) {  // one file alone would be moved as it is
        put_rows(engine, family_of(use), 0, rows);
        assert_int_equal(engine_flush(engine), STATUS_OK);
    }
    engine_close(engine);
    rocksdb_t *db = raw_open(f->path);
    rocksdb_compact_range(db, NULL, 0, NULL, 0);
    remember_files(f, db);
    rocksdb_close(db);
}

static void make_store(struct fixture *f, enum rocksdb_engine_use use) {
    make_store_of(f, use, ROWS);
}

// --- Scans ---

// Rows shown from one end to the other, and how it ended.
static int scan(struct engine *engine, enum engine_family family, bool forward,
                enum status *out_status) {
    struct engine_cursor *c = engine_cursor_create(engine, family);
    int rows = 0;
    if (forward) {
        engine_cursor_seek(c, SLICE_EMPTY);
    } else {
        engine_cursor_seek_for_prev(c, SLICE_LITERAL("z"));
    }
    while (engine_cursor_valid(c)) {
        rows++;
        if (forward) {
            engine_cursor_next(c);
        } else {
            engine_cursor_prev(c);
        }
    }
    *out_status = engine_cursor_status(c);
    engine_cursor_destroy(c);
    return rows;
}

static void assert_rows(struct engine *engine, enum engine_family family, int expected) {
    for (int forward = 0; forward < 2; forward++) {
        enum status st = STATUS_IO;
        assert_int_equal(scan(engine, family, forward == 1, &st), expected);
        assert_int_equal(st, STATUS_OK);
    }
}

// Damages the first block of each file, one at a time: scans tell, in both directions. The first
// file begins with the format record, without which nothing opens.
static void assert_damage_is_told(struct fixture *f, enum rocksdb_engine_use use, int expected) {
    for (int i = 1; i < f->file_count; i++) {
        scratch_file_flip(f->files[i], 20);
        struct engine *engine = open_at(f->path, use);
        for (int forward = 0; forward < 2; forward++) {
            enum status st = STATUS_OK;
            const int rows = scan(engine, family_of(use), forward == 1, &st);
            if (st == STATUS_OK) {
                fail_msg("file %d: %d rows of %d, no error", i, rows, expected);
            }
            assert_int_equal(st, STATUS_CORRUPT);
        }
        engine_close(engine);
        scratch_file_flip(f->files[i], 20);
    }
}

// Goal: the first block of any file of a level is damaged: no scan ends well.
// Regression: RocksDB dropped a read error at the boundary between two files.
static void test_rocksdb_cursor_damaged_first_block_of_a_file_is_told(void **state) {
    struct fixture *f = *state;
    make_store(f, ROCKSDB_ENGINE_DATA);
    struct engine *engine = open_at(f->path, ROCKSDB_ENGINE_DATA);
    assert_rows(engine, ENGINE_LOCAL, ROWS);
    engine_close(engine);
    assert_damage_is_told(f, ROCKSDB_ENGINE_DATA, ROWS);
}

// Goal: the same in a store that trims by range.
static void test_rocksdb_log_cursor_damaged_first_block_of_a_file_is_told(void **state) {
    struct fixture *f = *state;
    make_store(f, ROCKSDB_ENGINE_LOG);
    assert_damage_is_told(f, ROCKSDB_ENGINE_LOG, ROWS);
}

// Goal: the same right after a long run of range-deleted rows, wherever that ends.
static void test_rocksdb_cursor_damage_after_a_long_gap_is_told(void **state) {
    struct fixture *f = *state;
    make_store_of(f, ROCKSDB_ENGINE_DATA, 3 * ROWS);
    scratch_file_flip(f->files[f->file_count - 1], 20);
    struct engine *engine = open_at(f->path, ROCKSDB_ENGINE_DATA);
    for (int end = 10500; end < 3 * ROWS; end += 300) {
        enum status st = STATUS_OK;
        struct engine_fault fault;
        remove_rows(engine, ENGINE_LOCAL, 1, end);
        (void)scan(engine, ENGINE_LOCAL, true, &st);
        assert_int_equal(st, STATUS_CORRUPT);
        assert_true(engine_take_fault(engine, &fault));
        assert_int_equal(fault.status, STATUS_CORRUPT);
    }
    engine_close(engine);
}

// Goal: the same beside range deletions that nobody has compacted yet.
static void test_rocksdb_cursor_damage_beside_range_deletions_is_told(void **state) {
    struct fixture *f = *state;
    make_store(f, ROCKSDB_ENGINE_DATA);
    struct engine *engine = open_at(f->path, ROCKSDB_ENGINE_DATA);
    remove_rows(engine, ENGINE_LOCAL, 1000, 1200);
    assert_rows(engine, ENGINE_LOCAL, ROWS - 200);
    assert_int_equal(engine_flush(engine), STATUS_OK);
    engine_close(engine);
    engine = open_at(f->path, ROCKSDB_ENGINE_DATA);
    assert_rows(engine, ENGINE_LOCAL, ROWS - 200);
    engine_close(engine);
    assert_damage_is_told(f, ROCKSDB_ENGINE_DATA, ROWS - 200);
}

// Goal: a point cursor does not take an unreadable block for a key without versions.
static void test_rocksdb_point_cursor_damaged_block_is_told(void **state) {
    struct fixture *f = *state;
    char key[16];
    make_store(f, ROCKSDB_ENGINE_DATA);
    for (int ranges = 0; ranges < 2; ranges++) {
        scratch_file_flip(f->files[2], 20);
        struct engine *engine = open_at(f->path, ROCKSDB_ENGINE_DATA);
        if (ranges == 1) { remove_rows(engine, ENGINE_LOCAL, 0, 1); }
        struct engine_cursor *c = engine_point_cursor_create(engine, ENGINE_LOCAL);
        int errors = 0;
        for (int i = 1; i < ROWS; i++) {
            engine_cursor_seek(c, key_at(i, key));
            if (engine_cursor_valid(c)) { continue; }
            assert_int_equal(engine_cursor_status(c), STATUS_CORRUPT);
            errors++;
        }
        assert_true(errors > 0);
        engine_cursor_destroy(c);
        engine_close(engine);
        scratch_file_flip(f->files[2], 20);
    }
}

// --- Range deletions of earlier builds ---

static bool is_clean(struct engine *engine) {
    struct rocksdb_engine *self = (struct rocksdb_engine *)(void *)engine;
    return rocksdb_ranges__clean(&self->ranges) != 0;
}

static bool sweep(struct engine *engine) {
    return rocksdb_ranges__sweep((struct rocksdb_engine *)(void *)engine);
}

// Goal: few rows go by key, many by range.
static void test_rocksdb_clear_leaves_no_range_for_few_rows(void **state) {
    struct fixture *f = *state;
    char low[16];
    char high[16];
    struct engine *engine = open_at(f->path, ROCKSDB_ENGINE_DATA);
    struct engine_batch *batch = engine_batch_create(engine);
    put_rows(engine, ENGINE_LOCAL, 0, ROWS);
    for (int first = 0, end = 900; first < ROWS; first = end, end = ROWS) {
        engine_clear(engine, batch, ENGINE_LOCAL, key_at(first, low), key_at(end, high));
        assert_int_equal(engine_write(engine, batch, false), STATUS_OK);
        engine_batch_clear(batch);
        assert_int_equal(is_clean(engine), end == 900);
        assert_rows(engine, ENGINE_LOCAL, ROWS - end);
    }
    engine_batch_destroy(batch);
    engine_close(engine);
}

// Goal: a few rows that are large go by range too, so their files are compacted soon.
static void test_rocksdb_clear_takes_a_range_for_large_rows(void **state) {
    struct fixture *f = *state;
    static uint8_t value[1 << 20];
    char low[16];
    char high[16];
    struct engine *engine = open_at(f->path, ROCKSDB_ENGINE_DATA);
    struct engine_batch *batch = engine_batch_create(engine);
    for (int i = 0; i < 5; i++) {
        engine_put(batch, ENGINE_LOCAL, key_at(i, low), slice_make(value, sizeof(value)));
    }
    assert_int_equal(engine_write(engine, batch, false), STATUS_OK);
    engine_batch_clear(batch);
    engine_clear(engine, batch, ENGINE_LOCAL, key_at(0, low), key_at(5, high));
    assert_int_equal(engine_write(engine, batch, false), STATUS_OK);
    assert_false(is_clean(engine));
    assert_rows(engine, ENGINE_LOCAL, 0);
    engine_batch_destroy(batch);
    engine_close(engine);
}

// Goal: deletions keep coming while the thread sweeps, and it does not take that for a failure,
// after which it would rest for minutes.
static void test_rocksdb_sweep_follows_deletions_that_overtake_it(void **state) {
    struct fixture *f = *state;
    struct engine *engine = open_at(f->path, ROCKSDB_ENGINE_DATA);
    const atomic_uint_fast64_t *flushes = &((struct rocksdb_engine *)(void *)engine)->flushes;
    for (int after = 0; after<20; after += atomic_load(flushes)> 0) {
        remove_rows(engine, ENGINE_LOCAL, 0, ROWS);
        usleep(atomic_load(flushes) > 0 ? 100 : 2000);
    }
    for (int tenths = 0; !is_clean(engine); tenths++) {
        assert_true(tenths < 600);
        usleep(100000);
    }
    engine_close(engine);
}

// Moves what is in level 0 to a level between it and the rows.
static void sink_level0(const char *path) {
    char *error = NULL;
    char *files = NULL;
    rocksdb_options_t *options = raw_options();
    rocksdb_options_set_max_bytes_for_level_base(options, UINT64_C(4) * FILE_SIZE);
    rocksdb_options_set_level0_file_num_compaction_trigger(options, 1);
    rocksdb_t *db = rocksdb_open(options, path, &error);
    assert_null(error);
    do {
        rocksdb_free(files);
        files = rocksdb_property_value(db, "rocksdb.num-files-at-level0");
    } while (strcmp(files, "0") != 0);
    rocksdb_free(files);
    rocksdb_close(db);
    rocksdb_options_destroy(options);
}

// Regression: a range deletion compacted every earlier file of its level with a deleted key.
static void test_rocksdb_sweep_leaves_files_outside_the_ranges(void **state) {
    struct fixture *f = *state;
    char key[16];
    make_store(f, ROCKSDB_ENGINE_DATA);
    struct bytes *list = NULL;
    for (int turn = 0; turn < 2; turn++) {
        struct engine *engine = open_at(f->path, ROCKSDB_ENGINE_DATA);
        struct engine_batch *batch = engine_batch_create(engine);
        engine_remove(batch, ENGINE_LOCAL, key_at(3000 * turn, key));
        assert_int_equal(engine_write(engine, batch, false), STATUS_OK);
        engine_batch_destroy(batch);
        if (turn == 1) { remove_rows(engine, ENGINE_LOCAL, 3000, 3500); }
        assert_int_equal(engine_flush(engine), STATUS_OK);
        list = rocksdb_ranges__list(&((struct rocksdb_engine *)(void *)engine)->ranges);
        engine_close(engine);
        sink_level0(f->path);
    }
    struct engine *engine = open_at(f->path, ROCKSDB_ENGINE_DATA);
    ((struct rocksdb_engine *)(void *)engine)->ranges.list = list;  // as if it had stayed open
    assert_true(sweep(engine));
    assert_rows(engine, ENGINE_LOCAL, ROWS - 501);
    engine_close(engine);
    assert_int_equal(access(f->files[0], F_OK), 0);
}

// Goal: rows that were removed by range stay removed, before, while and after the range deletions
// are compacted away, and in what a crash leaves in between.
static void test_rocksdb_removed_ranges_do_not_come_back(void **state) {
    struct fixture *f = *state;
    make_store(f, ROCKSDB_ENGINE_DATA);
    struct engine *engine = open_at(f->path, ROCKSDB_ENGINE_DATA);
    assert_true(is_clean(engine));
    remove_rows(engine, ENGINE_LOCAL, 500, 1500);
    assert_false(is_clean(engine));
    put_rows(engine, ENGINE_LOCAL, 600, 610);
    assert_int_equal(engine_flush(engine), STATUS_OK);
    remove_rows(engine, ENGINE_LOCAL, 3000, 3500);
    assert_int_equal(engine_flush(engine), STATUS_OK);
    const int left = ROWS - 1000 + 10 - 500;
    assert_rows(engine, ENGINE_LOCAL, left);
    engine_close(engine);
    sink_level0(f->path);

    engine = open_at(f->path, ROCKSDB_ENGINE_DATA);
    assert_false(is_clean(engine));  // the files say so
    assert_rows(engine, ENGINE_LOCAL, left);
    struct engine_cursor *old = engine_cursor_create(engine, ENGINE_LOCAL);
    assert_true(sweep(engine));
    assert_true(is_clean(engine));
    scratch_dir_copy(f->path, f->copy);
    assert_rows(engine, ENGINE_LOCAL, left);
    engine_cursor_seek(old, SLICE_LITERAL("k00700"));
    assert_true(slice_equal(engine_cursor_key(old), SLICE_LITERAL("k01500")));
    engine_cursor_refresh(old);
    engine_cursor_seek(old, SLICE_LITERAL("k00700"));
    assert_true(slice_equal(engine_cursor_key(old), SLICE_LITERAL("k01500")));
    engine_cursor_destroy(old);
    engine_close(engine);

    engine = open_at(f->copy, ROCKSDB_ENGINE_DATA);
    assert_true(is_clean(engine));
    assert_rows(engine, ENGINE_LOCAL, left);
    engine_close(engine);
}

// Goal: nobody has to ask for it. Waits for the thread, which lets removals gather for seconds.
static void test_rocksdb_ranges_go_by_themselves(void **state) {
    struct fixture *f = *state;
    make_store(f, ROCKSDB_ENGINE_DATA);
    struct engine *engine = open_at(f->path, ROCKSDB_ENGINE_DATA);
    for (int turn = 0; turn < 2; turn++) {
        remove_rows(engine, ENGINE_LOCAL, 2000 * turn, 2000 * turn + 1000);
        assert_false(is_clean(engine));
        for (int ms = 0; !is_clean(engine) && ms < 60000; ms += 50) {
            (void)usleep(50000);
        }
        assert_true(is_clean(engine));
        assert_rows(engine, ENGINE_LOCAL, ROWS - 1000 * (turn + 1));
    }
    engine_close(engine);
}

// Goal: an earlier build opens the store in between and removes by range again.
static void test_rocksdb_ranges_removed_by_another_program_are_seen(void **state) {
    struct fixture *f = *state;
    char *error = NULL;
    make_store(f, ROCKSDB_ENGINE_DATA);
    rocksdb_t *db = raw_open(f->path);
    rocksdb_writeoptions_t *options = rocksdb_writeoptions_create();
    rocksdb_writebatch_t *batch = rocksdb_writebatch_create();
    rocksdb_writebatch_delete_range(batch, "\1k00100", 7, "\1k00200", 7);
    rocksdb_write(db, options, batch, &error);
    assert_null(error);
    rocksdb_writebatch_destroy(batch);
    rocksdb_writeoptions_destroy(options);
    rocksdb_close(db);
    for (int turn = 0; turn < 2; turn++) {
        struct engine *engine = open_at(f->path, ROCKSDB_ENGINE_DATA);
        assert_int_equal(is_clean(engine), turn == 1);
        assert_rows(engine, ENGINE_LOCAL, ROWS - 100);
        assert_true(sweep(engine));
        engine_close(engine);
    }
}

// Goal: both stores of a node flush and compact at a time, and tell how many files they keep open.
static void test_rocksdb_stores_have_threads_and_count_files(void **state) {
    struct fixture *f = *state;
    struct engine_pressure pressure;
    make_store(f, ROCKSDB_ENGINE_DATA);
    struct engine *data = open_at(f->path, ROCKSDB_ENGINE_DATA);
    struct engine *log = open_at(f->copy, ROCKSDB_ENGINE_LOG);
    rocksdb_env_t *env = rocksdb_create_default_env();
    assert_true(rocksdb_env_get_high_priority_background_threads(env) >= 2);
    assert_true(rocksdb_env_get_background_threads(env) >= 2);
    rocksdb_env_destroy(env);
    engine_pressure(data, &pressure);
    assert_int_equal(pressure.files, f->file_count);
    assert_true(pressure.files_max > 100);
    engine_close(log);
    engine_close(data);
}

// Goal: what cannot be read is not compacted, which would end all writing.
static void test_rocksdb_ranges_over_damage_are_left(void **state) {
    struct fixture *f = *state;
    make_store(f, ROCKSDB_ENGINE_DATA);
    struct engine *engine = open_at(f->path, ROCKSDB_ENGINE_DATA);
    remove_rows(engine, ENGINE_LOCAL, 0, ROWS - 10);
    assert_int_equal(engine_flush(engine), STATUS_OK);
    engine_close(engine);
    for (int i = 1; i < f->file_count; i++) {
        scratch_file_flip(f->files[i], 20);
    }
    sink_level0(f->path);
    engine = open_at(f->path, ROCKSDB_ENGINE_DATA);
    assert_false(sweep(engine));
    put_rows(engine, ENGINE_LOCAL, 0, 10);
    assert_int_equal(engine_flush(engine), STATUS_OK);
    engine_close(engine);
}

// Goal: nor what lies in one file with it.
static void test_rocksdb_ranges_beside_damage_are_left(void **state) {
    struct fixture *f = *state;
    make_store(f, ROCKSDB_ENGINE_DATA);
    struct engine *engine = open_at(f->path, ROCKSDB_ENGINE_DATA);
    remove_rows(engine, ENGINE_LOCAL, 500, 1200);
    assert_int_equal(engine_flush(engine), STATUS_OK);
    engine_close(engine);
    sink_level0(f->path);
    scratch_file_flip(f->files[0], FILE_SIZE / 4);  // some 150 rows from its beginning
    engine = open_at(f->path, ROCKSDB_ENGINE_DATA);
    assert_false(sweep(engine));
    put_rows(engine, ENGINE_LOCAL, 0, 10);
    assert_int_equal(engine_flush(engine), STATUS_OK);
    engine_close(engine);
}

// --- Cursors of a shorter reach ---

static void assert_not_cached(struct engine *engine) {
    for (int forward = 0; forward < 2; forward++) {
        enum status st = STATUS_OK;
        assert_true(scan(engine, ENGINE_LOCAL, forward == 1, &st) < ROWS);
        assert_int_equal(st, STATUS_NOT_CACHED);
    }
}

// Goal: wherever the cached rows end, also at the border of two files, a cursor on the cache alone
// says so. A bulk walk leaves the cache as it was.
static void test_rocksdb_cursor_on_the_cache_never_ends_early(void **state) {
    struct fixture *f = *state;
    make_store(f, ROCKSDB_ENGINE_DATA);
    struct engine *engine = open_at(f->path, ROCKSDB_ENGINE_DATA);
    struct engine_view cache;
    struct engine_view bulk;
    engine_view_init(&cache, engine, ENGINE_REACH_CACHE);
    engine_view_init(&bulk, engine, ENGINE_REACH_BULK);
    assert_rows(&bulk.base, ENGINE_LOCAL, ROWS);
    struct engine_cursor *warms = engine_cursor_create(engine, ENGINE_LOCAL);
    engine_cursor_seek(warms, SLICE_EMPTY);
    for (int i = 0; i < ROWS - 200; i++, engine_cursor_next(warms)) {
        if (i % 10 == 0) { assert_not_cached(&cache.base); }
    }
    engine_cursor_destroy(warms);
    assert_rows(engine, ENGINE_LOCAL, ROWS);
    assert_rows(&cache.base, ENGINE_LOCAL, ROWS);
    assert_false(cache.spent);
    engine_close(engine);
}

// Goal: a cursor on the cache alone reads no file, not even for a part of an index.
static void test_rocksdb_cursor_on_the_cache_reads_no_index(void **state) {
    struct fixture *f = *state;
    struct engine *engine = open_at(f->path, ROCKSDB_ENGINE_DATA);
    struct engine_view cache;
    put_rows(engine, ENGINE_LOCAL, 0, 20 * ROWS);  // for an index of several parts
    assert_int_equal(engine_flush(engine), STATUS_OK);
    engine_compact(engine, ENGINE_LOCAL, SLICE_LITERAL("a"), SLICE_LITERAL("z"));
    engine_close(engine);
    engine = open_at(f->path, ROCKSDB_ENGINE_DATA);
    engine_view_init(&cache, engine, ENGINE_REACH_CACHE);
    rocksdb_engine_count_blocks(true);
    const uint64_t before = rocksdb_engine_blocks().read;
    assert_not_cached(&cache.base);
    assert_int_equal(rocksdb_engine_blocks().read, before);
    rocksdb_engine_count_blocks(false);
    engine_close(engine);
}

// Goal: rows that were removed by range do not come back to a cursor on the cache alone.
static void test_rocksdb_cursor_on_the_cache_shows_no_removed_rows(void **state) {
    struct fixture *f = *state;
    struct engine *engine = open_at(f->path, ROCKSDB_ENGINE_DATA);
    struct engine_view view;
    put_rows(engine, ENGINE_LOCAL, 0, ROWS);
    remove_rows(engine, ENGINE_LOCAL, 0, 100);
    engine_view_init(&view, engine, ENGINE_REACH_CACHE);
    enum status st = STATUS_OK;
    const int rows = scan(&view.base, ENGINE_LOCAL, true, &st);
    // The store's thread may have compacted the range away already.
    assert_int_equal(rows, st == STATUS_NOT_CACHED ? 0 : ROWS - 100);
    engine_view_init(&view, engine, ENGINE_REACH_BULK);
    assert_rows(&view.base, ENGINE_LOCAL, ROWS - 100);
    engine_close(engine);
}

static enum status seek_in_cache(struct engine *engine, int row) {
    char key[16];
    struct engine_cursor *cursor = engine_cursor_create(engine, ENGINE_LOCAL);
    engine_cursor_reach(cursor, ENGINE_REACH_CACHE);
    engine_cursor_seek(cursor, key_at(row, key));
    const enum status st = engine_cursor_valid(cursor) ? STATUS_OK : engine_cursor_status(cursor);
    engine_cursor_destroy(cursor);
    return st;
}

// Regression: one range deletion turned the reads of all shards into jobs.
static void test_rocksdb_cursor_on_the_cache_reads_beside_deleted_ranges(void **state) {
    struct fixture *f = *state;
    struct engine *engine = open_at(f->path, ROCKSDB_ENGINE_DATA);
    rocksdb_engine_stop_compacting(engine);
    put_rows(engine, ENGINE_LOCAL, 0, ROWS);
    remove_rows(engine, ENGINE_LOCAL, 100, 200);
    remove_rows(engine, ENGINE_LOCAL, 300, 400);
    for (int row = 0; row < 500; row++) {
        assert_int_equal(seek_in_cache(engine, row),
                         row / 100 % 2 == 1 ? STATUS_NOT_CACHED : STATUS_OK);
    }
    for (int row = 1000; row < 2000; row++) {  // too many to list
        remove_rows(engine, ENGINE_LOCAL, row, row + 1);
        assert_int_equal(seek_in_cache(engine, row), STATUS_NOT_CACHED);
        assert_int_equal(seek_in_cache(engine, 100), STATUS_NOT_CACHED);
    }
    engine_close(engine);
}

// Goal: a view stops its cursors after so many steps or bytes, and when it is told to.
static void test_view_ends_with_its_allowance(void **state) {
    struct fixture *f = *state;
    struct engine *engine = open_at(f->path, ROCKSDB_ENGINE_DATA);
    struct engine_view view;
    enum status st = STATUS_OK;
    put_rows(engine, ENGINE_LOCAL, 0, ROWS);
    engine_view_init(&view, engine, ENGINE_REACH_DISK);
    view.steps = 7;
    assert_int_equal(scan(&view.base, ENGINE_LOCAL, true, &st), 7);
    assert_true(st == STATUS_NOT_CACHED && view.spent);
    view.steps = ROWS;
    view.bytes = 250;
    assert_int_equal(scan(&view.base, ENGINE_LOCAL, false, &st), 3);
    engine_view_init(&view, engine, ENGINE_REACH_DISK);
    const atomic_bool stop = true;
    view.stop = &stop;
    assert_not_cached(&view.base);
    engine_close(engine);
}

#define TEST(function) cmocka_unit_test_setup_teardown(function, setup, teardown)

// --- Rewriting all files ---

static void test_rocksdb_rewrite_drops_removed_rows_and_waits_for_cursors(void **state) {
    struct fixture *f = *state;
    make_store(f, ROCKSDB_ENGINE_DATA);
    struct engine *engine = open_at(f->path, ROCKSDB_ENGINE_DATA);
    struct engine_cursor *cursor = engine_cursor_create(engine, ENGINE_LOCAL);
    remove_rows(engine, ENGINE_LOCAL, 10, 20);
    struct rocksdb_rewrite rewrite = {0};
    struct err err;
    int steps = 0;
    while (rocksdb_rewrite_step(&rewrite, engine, 1, &err) == STATUS_OK) {
        assert_false(rewrite.done);
        assert_in_range(++steps, 1, 2 * FILES_MAX);
    }
    assert_true(steps > 2);
    assert_int_equal(err.status, STATUS_UNAVAILABLE);
    engine_cursor_destroy(cursor);
    for (int i = 0; rocksdb_rewrite_step(&rewrite, engine, 1, &err) != STATUS_OK; i++) {
        assert_in_range(i, 0, 6000);
        (void)usleep(10000);
    }
    assert_true(rewrite.done);
    for (int i = 0; i < f->file_count; i++) {
        assert_int_not_equal(access(f->files[i], F_OK), 0);
    }
    const rocksdb_livefiles_t *files = rocksdb_livefiles(((struct rocksdb_engine *)engine)->db);
    uint64_t entries = 0;
    for (int i = 0; i < rocksdb_livefiles_count(files); i++) {
        entries += rocksdb_livefiles_entries(files, i);
    }
    rocksdb_livefiles_destroy(files);
    assert_int_equal(entries, ROWS - 10 + 1);  // with the format record
    assert_rows(engine, ENGINE_LOCAL, ROWS - 10);
    rocksdb_rewrite_deinit(&rewrite);
    engine_close(engine);
}

// Regression: the files after the one that took the new rows were skipped, so a purge never ended.
static void test_rocksdb_compact_replaces_the_files_on_both_sides_of_new_rows(void **state) {
    struct fixture *f = *state;
    make_store(f, ROCKSDB_ENGINE_DATA);
    struct engine *engine = open_at(f->path, ROCKSDB_ENGINE_DATA);
    put_rows(engine, ENGINE_LOCAL, ROWS / 2, ROWS / 2 + 1);
    engine_compact(engine, ENGINE_LOCAL, SLICE_LITERAL("a"), SLICE_LITERAL("z"));
    assert_rows(engine, ENGINE_LOCAL, ROWS);
    struct engine_pressure pressure;
    engine_pressure(engine, &pressure);
    assert_in_range(pressure.requested_size, ROWS * 100, ROWS * 110);
    engine_close(engine);
    for (int i = 0; i < f->file_count; i++) {
        assert_int_not_equal(access(f->files[i], F_OK), 0);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        TEST(test_rocksdb_compact_replaces_the_files_on_both_sides_of_new_rows),
        TEST(test_rocksdb_rewrite_drops_removed_rows_and_waits_for_cursors),
        TEST(test_rocksdb_cursor_damaged_first_block_of_a_file_is_told),
        TEST(test_rocksdb_log_cursor_damaged_first_block_of_a_file_is_told),
        TEST(test_rocksdb_cursor_damage_beside_range_deletions_is_told),
        TEST(test_rocksdb_cursor_damage_after_a_long_gap_is_told),
        TEST(test_rocksdb_point_cursor_damaged_block_is_told),
        TEST(test_rocksdb_clear_leaves_no_range_for_few_rows),
        TEST(test_rocksdb_clear_takes_a_range_for_large_rows),
        TEST(test_rocksdb_sweep_follows_deletions_that_overtake_it),
        TEST(test_rocksdb_sweep_leaves_files_outside_the_ranges),
        TEST(test_rocksdb_removed_ranges_do_not_come_back),
        TEST(test_rocksdb_ranges_go_by_themselves),
        TEST(test_rocksdb_ranges_removed_by_another_program_are_seen),
        TEST(test_rocksdb_ranges_over_damage_are_left),
        TEST(test_rocksdb_ranges_beside_damage_are_left),
        TEST(test_rocksdb_cursor_on_the_cache_never_ends_early),
        TEST(test_rocksdb_cursor_on_the_cache_shows_no_removed_rows),
        TEST(test_rocksdb_cursor_on_the_cache_reads_no_index),
        TEST(test_rocksdb_cursor_on_the_cache_reads_beside_deleted_ranges),
        TEST(test_view_ends_with_its_allowance),
        TEST(test_rocksdb_stores_have_threads_and_count_files),
    };
    return cmocka_run_group_tests_name("rocksdb_ranges", tests, NULL, NULL);
}
