// SPDX-License-Identifier: Apache-2.0
// The external sort of a backup's log, against an array.
#include "api/tools/backup/format/backup_format.h"
#include "dataplane/base/checksum.h"
#include "tests/lib/test.h"

#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

enum { KEYS = 256, CHANGES = 3000, NOW = 100, VALUE_SIZE = 700 };

static void check_sort(size_t memory_size) {
    static const uint8_t value[VALUE_SIZE];
    struct backup_store store = {.key.size = BACKUP_KEY_SIZE};
    const struct backup_manifest backup = {.store = &store};
    struct backup_sort *sort = backup_sort_create(&backup, memory_size);
    struct backup_row newest[KEYS] = {0};
    struct backup_row row;
    for (uint64_t i = 0; i < CHANGES; i++) {
        const uint64_t bits = hash64_u64(i);
        const uint8_t key = (uint8_t)(bits >> 56);
        row = (struct backup_row){
            {&key, 1}, {value, i % VALUE_SIZE}, 1 + bits % 7, .gone = bits % 5 == 0};
        if (!row.gone && bits % 3 == 0) { row.expires_at = NOW + bits % 2; }
        assert_int_equal(backup_sort_add(sort, &row, NULL), STATUS_OK);
        if (row.version >= newest[key].version) { newest[key] = row; }
    }
    struct backup_source *rows = backup_sort_finish(sort, NULL, NOW);
    for (int pass = 0; pass < 2; pass++, rows->rewind(rows)) {
        for (size_t key = 0; key < KEYS; key++) {
            if (newest[key].version == 0 || newest[key].gone || newest[key].expires_at == NOW) {
                continue;
            }
            newest[key].key = slice_make(&(uint8_t){(uint8_t)key}, 1);
            assert_int_equal(rows->next(rows, &row, NULL), STATUS_OK);
            assert_true(backup_rows_equal(&row, &newest[key]));
        }
        assert_int_equal(rows->next(rows, &row, NULL), STATUS_OK);
        assert_int_equal(row.key.size, 0);
    }
    rows->close(rows);
}

// Goal: the result is the same with one run per row, with a few, and with all in memory.
TEST(test_backup_sort_yields_the_newest_version_of_each_key) {
    const char *directory = getenv("TEST_TMPDIR");
    assert_int_equal(setenv("TMPDIR", directory != NULL ? directory : "", 1), 0);
    check_sort(1);
    check_sort(200000);
    check_sort(SIZE_MAX);
}

// Goal: a row that cannot be spilled is an error.
TEST(test_backup_sort_reports_an_unusable_directory) {
    const struct backup_manifest backup = {.store = &(struct backup_store){0}};
    struct backup_sort *sort = backup_sort_create(&backup, 1);
    assert_int_equal(setenv("TMPDIR", "/dev/null", 1), 0);
    assert_int_equal(backup_sort_add(sort, &(struct backup_row){.key = SLICE_LITERAL("k")}, NULL),
                     STATUS_IO);
    struct backup_source *rows = backup_sort_finish(sort, NULL, 0);
    rows->close(rows);
}
