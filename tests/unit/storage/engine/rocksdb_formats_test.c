// SPDX-License-Identifier: Apache-2.0
// A store must stay readable by RocksDB 7.8, whichever version has written it.
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "storage/cipher/cipher.h"
#include "storage/engine/rocksdb_engine.h"
#include "tests/lib/test.h"
#include "tests/unit/storage/engine/scratch_dir.h"

#include <glob.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum {
    BLOCK = 32 << 10,
    HEADER = 7,
    TABLES = 40,
    KEY_SIZE = 1500,
    RANGE_DELETION = 0x0f,
    UNKNOWN_TO_7_8 = 0x1a
};

#define MARKER "start of a range"

struct file {
    char path[1024];
    size_t size;
    char *data;
    uint8_t header[CIPHER_HEADER_SIZE];  // if it is encrypted
};

static struct cipher *cipher;  // NULL = plain

static int setup_encrypted(void **state) {
    (void)state;
    cipher = cipher_create();
    return 0;
}

static int teardown_encrypted(void **state) {
    (void)state;
    cipher_destroy(cipher);
    cipher = NULL;
    return 0;
}

static size_t header_size(void) {
    return cipher != NULL ? CIPHER_HEADER_SIZE : 0;
}

static void apply_cipher(const struct file *file) {
    if (cipher == NULL) { return; }
    struct cipher_stream *stream = cipher_stream_create(cipher, file->header, header_size());
    cipher_stream_apply(stream, header_size(), (uint8_t *)file->data, file->size);
    cipher_stream_destroy(stream);
}

static struct engine *open_store(const struct scratch_dir *dir) {
    const struct rocksdb_engine_options options = {.use = ROCKSDB_ENGINE_DATA,
                                                   .path = dir->path,
                                                   .create_if_missing = true,
                                                   .manual_compaction = true,
                                                   .cipher = cipher};
    struct engine *engine = NULL;
    struct err err = {0};
    if (rocksdb_engine_open(&options, &engine, &err) != STATUS_OK) { fail_msg("%s", err.message); }
    return engine;
}

static struct file read_newest(const struct scratch_dir *dir, const char *pattern) {
    struct file file;
    glob_t found;
    scratch_dir_join(dir, pattern, file.path, sizeof(file.path));
    assert_int_equal(glob(file.path, 0, NULL, &found), 0);
    (void)snprintf(file.path, sizeof(file.path), "%s", found.gl_pathv[found.gl_pathc - 1]);
    globfree(&found);
    file.size = scratch_file_size(file.path) - header_size();
    file.data = mem_alloc(file.size + 1);
    scratch_file_read(file.path, 0, file.header, header_size());
    scratch_file_read(file.path, header_size(), file.data, file.size);
    apply_cipher(&file);
    return file;
}

// Some options have no setter in 7.8, so a new default must be noticed here.
TEST(test_rocksdb_formats_are_those_of_7_8) {
    static const struct {
        const char *name;
        const char *value;
        bool is_newer;
    } options[] = {
        {" format_version=", "5\n", false},
        {" checksum=", "kXXH3\n", false},
        {" compression=", "kLZ4Compression\n", false},
        {" index_type=", "kTwoLevelIndexSearch\n", false},
        {" data_block_index_type=", "kDataBlockBinarySearch\n", false},
        {" filter_policy=", "bloomfilter", false},
        {" enable_blob_files=", "false", false},
        {" wal_compression=", "kNoCompression", false},
        {" recycle_log_file_num=", "0\n", false},
        {" track_and_verify_wals=", "false", true},
        {" separate_key_value_in_data_block=", "false", true},
        {" uniform_cv_threshold=", "-1", true},
        {" min_tombstones_for_range_conversion=", "0\n", true},  // cursors would not know of them
        {" reuse_manifest_on_open=", "false", true},  // a restart must drop erased keys from it
    };
    struct scratch_dir dir;
    scratch_dir_init(&dir);
    engine_close(open_store(&dir));
    const struct file file = read_newest(&dir, "OPTIONS-*");
    for (size_t i = 0; i < sizeof(options) / sizeof(options[0]); i++) {
        const char *at = strstr(file.data, options[i].name);
        if (at == NULL ? !options[i].is_newer
                       : strncmp(at + strlen(options[i].name), options[i].value,
                                 strlen(options[i].value)) != 0) {
            fail_msg("expected%s%s", options[i].name, options[i].value);
        }
    }
    mem_free(file.data);
    scratch_dir_deinit(&dir);
}

// Changes the type behind each key that ends in MARKER, and returns how many had the type `from`.
static int retype(const struct scratch_dir *dir, char from, char to) {
    const struct file file = read_newest(dir, "MANIFEST-*");
    assert_true(file.size > (size_t)2 * BLOCK);
    int count = 0;
    for (size_t at = 0; at < file.size;) {
        uint8_t *header = (uint8_t *)file.data + at;
        const size_t size = header[4] | (size_t)header[5] << 8;
        char *payload = file.data + at + HEADER;
        for (size_t i = strlen(MARKER); i < size; i++) {
            if (payload[i] != from ||
                memcmp(payload + i - strlen(MARKER), MARKER, strlen(MARKER)) != 0) {
                continue;
            }
            payload[i] = to;
            count++;
        }
        const uint32_t crc = crc32c_extend(0, slice_make(payload - 1, size + 1));
        const uint32_t masked = (crc >> 15 | crc << 17) + 0xa282ead8u;
        memcpy(header, &masked, sizeof(masked));
        at += HEADER + size;
        if (BLOCK - at % BLOCK < HEADER) { at += BLOCK - at % BLOCK; }
    }
    apply_cipher(&file);
    scratch_file_write(file.path, header_size(), file.data, file.size);
    mem_free(file.data);
    return count;
}

// Regression: after overlapping range deletions on RocksDB 11, 7.8 found the MANIFEST corrupt.
TEST(test_rocksdb_manifest_keeps_no_key_type_that_7_8_rejects) {
    struct scratch_dir dir;
    scratch_dir_init(&dir);
    struct engine *engine = open_store(&dir);
    struct engine_batch *batch = engine_batch_create(engine);
    uint8_t keys[3][KEY_SIZE];  // the start of a range, a key inside it, and its end
    memset(keys, UNKNOWN_TO_7_8, sizeof(keys));
    memcpy(keys[0] + KEY_SIZE - strlen(MARKER), MARKER, sizeof(MARKER) - 1);
    for (int table = 0; table < TABLES; table++) {
        for (int i = 0; i < 3; i++) {
            keys[i][0] = (uint8_t)(3 * table + i);
        }
        engine_batch_clear(batch);
        engine_remove_range(batch, ENGINE_LOCAL, slice_make(keys[0], KEY_SIZE),
                            slice_make(keys[2], KEY_SIZE));
        engine_put(batch, ENGINE_LOCAL, slice_make(keys[1], KEY_SIZE), SLICE_LITERAL("value"));
        assert_int_equal(engine_write(engine, batch, true), STATUS_OK);
        if (table == 0) { rocksdb_engine_stop_compacting(engine); }
    }
    engine_batch_destroy(batch);
    engine_close(engine);
    // A block may end inside a marker.
    assert_true(retype(&dir, RANGE_DELETION, UNKNOWN_TO_7_8) > TABLES - 4);

    // A store is not corrupt because the copy cannot be written, as on a full disk.
    char copy[1024];
    scratch_dir_join(&dir, "000000.dbtmp", copy, sizeof(copy));
    assert_int_equal(symlink("/dev/full", copy), 0);
    const struct rocksdb_engine_options options = {
        .use = ROCKSDB_ENGINE_DATA, .path = dir.path, .manual_compaction = true, .cipher = cipher};
    const enum status st = rocksdb_engine_open(&options, &engine, NULL);
    assert_true(st == STATUS_OK || st == STATUS_IO);
    if (st == STATUS_OK) { engine_close(engine); }

    engine = open_store(&dir);
    struct engine_cursor *cursor = engine_cursor_create(engine, ENGINE_LOCAL);
    engine_cursor_seek(cursor, SLICE_EMPTY);
    for (int table = 0; table < TABLES; table++, engine_cursor_next(cursor)) {
        keys[1][0] = (uint8_t)(3 * table + 1);
        assert_true(engine_cursor_valid(cursor));
        assert_true(slice_equal(engine_cursor_key(cursor), slice_make(keys[1], KEY_SIZE)));
    }
    engine_cursor_destroy(cursor);
    engine_close(engine);
    assert_int_equal(retype(&dir, UNKNOWN_TO_7_8, UNKNOWN_TO_7_8), 0);
    assert_true(retype(&dir, RANGE_DELETION, RANGE_DELETION) > TABLES - 4);
    scratch_dir_deinit(&dir);
}
TEST_AGAIN(test_rocksdb_manifest_keeps_no_key_type_that_7_8_rejects, encrypted, setup_encrypted,
           teardown_encrypted);
