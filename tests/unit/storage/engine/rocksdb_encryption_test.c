// SPDX-License-Identifier: Apache-2.0
// An encrypted store after crashes and corruption. rocksdb_io_test.c covers full disks.
#include "dataplane/base/mem.h"
#include "storage/cipher/cipher.h"
#include "storage/engine/rocksdb_engine.h"
#include "tests/lib/test.h"
#include "tests/unit/storage/engine/scratch_dir.h"

#include <glob.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define KEY   "a planted key, 8d1f0c"
#define VALUE "what is planted: 27be94"

enum { PATH_SIZE = 1024 };

static struct scratch_dir dir;
static char store[PATH_SIZE];
static char copy[PATH_SIZE];
static struct cipher *cipher;
static struct err err;

static enum status open_store(const char *path, const struct cipher *key, struct engine **out) {
    const struct rocksdb_engine_options options = {
        .use = ROCKSDB_ENGINE_DATA, .path = path, .create_if_missing = true, .cipher = key};
    return rocksdb_engine_open(&options, out, &err);
}

// Leaves in `path` what a kill after a flush would.
static void plant(const struct cipher *key, const char *path) {
    struct engine *engine = NULL;
    assert_int_equal(open_store(copy, key, &engine), STATUS_OK);
    struct engine_batch *batch = engine_batch_create(engine);
    engine_put(batch, ENGINE_LOCAL, SLICE_LITERAL(KEY), SLICE_LITERAL(VALUE));
    assert_int_equal(engine_write(engine, batch, true), STATUS_OK);
    engine_batch_destroy(batch);
    scratch_dir_copy(copy, path);
    engine_close(engine);
    scratch_dir_remove(copy);
}

static int setup(void **state) {
    (void)state;
    scratch_dir_init(&dir);
    scratch_dir_join(&dir, "store", store, sizeof(store));
    scratch_dir_join(&dir, "copy", copy, sizeof(copy));
    cipher = cipher_create();
    plant(cipher, store);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    cipher_destroy(cipher);
    scratch_dir_deinit(&dir);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static glob_t list(const char *directory, const char *pattern) {
    char path[2 * PATH_SIZE];
    glob_t files;
    (void)snprintf(path, sizeof(path), "%s/%s", directory, pattern);
    assert_int_equal(glob(path, 0, NULL, &files), 0);
    return files;
}

// Copies the store afresh, and returns the newest file of the copy that matches.
static const char *copy_and_find(const char *pattern) {
    static char path[PATH_SIZE];
    if (access(copy, F_OK) == 0) { scratch_dir_remove(copy); }
    scratch_dir_copy(store, copy);
    glob_t files = list(copy, pattern);
    (void)snprintf(path, sizeof(path), "%s", files.gl_pathv[files.gl_pathc - 1]);
    globfree(&files);
    return path;
}

static enum status read_planted(const char *path, const struct cipher *key) {
    struct engine *engine = NULL;
    enum status st = open_store(path, key, &engine);
    if (st != STATUS_OK) { return st; }
    struct buf value;
    buf_init(&value, sizeof(VALUE));
    st = engine_get(engine, ENGINE_LOCAL, SLICE_LITERAL(KEY), &value);
    assert_true(st != STATUS_OK || slice_equal(buf_slice(&value), SLICE_LITERAL(VALUE)));
    buf_deinit(&value);
    engine_close(engine);
    return st;
}

static size_t count_files_with(const char *directory, const char *text) {
    glob_t files = list(directory, "*");
    size_t count = 0;
    for (size_t i = 0; i < files.gl_pathc; i++) {
        const size_t size = scratch_file_size(files.gl_pathv[i]);
        char *data = mem_alloc(size + 1);
        scratch_file_read(files.gl_pathv[i], 0, data, size);
        count += memmem(data, size, text, strlen(text)) != NULL;
        mem_free(data);
    }
    globfree(&files);
    return count;
}

TEST(test_no_file_has_plaintext) {
    char plain[PATH_SIZE];
    scratch_dir_join(&dir, "plain", plain, sizeof(plain));
    plant(NULL, plain);
    assert_int_equal(count_files_with(plain, KEY), 2);  // a table and the MANIFEST
    assert_int_equal(count_files_with(plain, VALUE), 1);
    for (int restarts = 0; restarts < 3; restarts++) {
        assert_int_equal(count_files_with(store, KEY) + count_files_with(store, VALUE), 0);
        glob_t files = list(store, "*");
        const size_t locks = restarts > 0;
        assert_int_equal(count_files_with(store, "lightcone e1"), files.gl_pathc - locks);
        globfree(&files);
        assert_int_equal(read_planted(store, cipher), STATUS_OK);
    }
}

TEST(test_another_key_or_none_destroys_nothing) {
    struct cipher *other = cipher_create();
    assert_int_equal(read_planted(store, other), STATUS_CORRUPT);
    assert_int_equal(read_planted(store, NULL), STATUS_CORRUPT);
    assert_int_equal(read_planted(store, cipher), STATUS_OK);
    cipher_destroy(other);
}

TEST(test_a_power_failure_may_leave_any_part_of_an_unsynced_header) {
    static const char zeros[CIPHER_HEADER_SIZE];
    scratch_file_write(copy_and_find("*.log"), 0, zeros, sizeof(zeros));
    assert_int_equal(read_planted(copy, cipher), STATUS_OK);
    for (size_t size = 0; size <= CIPHER_HEADER_SIZE; size += CIPHER_HEADER_SIZE / 2) {
        scratch_file_cut(copy_and_find("*.log"), size);
        static const char *const unfinished[] = {"000099.sst", "MANIFEST-000098", "000098.dbtmp",
                                                 "OPTIONS-000097.dbtmp"};
        for (size_t i = 0; i < sizeof(unfinished) / sizeof(unfinished[0]); i++) {
            char path[2 * PATH_SIZE];
            (void)snprintf(path, sizeof(path), "%s/%s", copy, unfinished[i]);
            FILE *file = fopen(path, "we");
            assert_int_equal(fwrite(zeros, 1, size, file), size);
            assert_int_equal(fclose(file), 0);
        }
        assert_int_equal(read_planted(copy, cipher), STATUS_OK);
    }
}

// Decrypted, the zeros would be a record with a bad checksum or an impossible length.
TEST(test_a_power_failure_may_leave_zeros_after_the_manifest) {
    static const char zeros[40 << 10];
    for (size_t size = 5; size <= sizeof(zeros); size *= 20) {
        const char *path = copy_and_find("MANIFEST-*");
        scratch_file_write(path, scratch_file_size(path), zeros, size);
        assert_int_equal(read_planted(copy, cipher), STATUS_OK);
    }
}

TEST(test_corruption_is_reported_as_such) {
    static const char *const patterns[] = {"*.sst", "MANIFEST-*", "CURRENT"};
    for (size_t i = 0; i < sizeof(patterns) / sizeof(patterns[0]); i++) {
        // The magic, the salt, the first byte of data, and a length in the MANIFEST.
        static const size_t places[] = {0, 20, CIPHER_HEADER_SIZE, CIPHER_HEADER_SIZE + 5};
        for (size_t k = 0; k < sizeof(places) / sizeof(places[0]); k++) {
            scratch_file_flip(copy_and_find(patterns[i]), places[k]);
            const enum status flipped = read_planted(copy, cipher);
            scratch_file_cut(copy_and_find(patterns[i]), places[k]);
            const enum status cut = read_planted(copy, cipher);
            if (flipped != STATUS_CORRUPT || cut != STATUS_CORRUPT) {
                fail_msg("%s at %zu: %s, %s (%s)", patterns[i], places[k], status_text(flipped),
                         status_text(cut), err.message);
            }
        }
    }
}
