// SPDX-License-Identifier: Apache-2.0
// The external sort of a backup's log, against an array.
#include "api/toolkit/store/store_rows.h"
#include "dataplane/base/checksum.h"
#include "tests/lib/test.h"

#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

enum { KEYS = 256, CHANGES = 3000, NOW = 100, VALUE_SIZE = 700 };

static void check_sort(size_t memory_size) {
    static const uint8_t value[VALUE_SIZE];
    const struct store_key secret = {.size = STORE_KEY_SIZE};
    struct store_sort *sort = store_sort_create(&secret, false, memory_size);
    struct store_row newest[KEYS] = {0};
    struct store_row row;
    for (uint64_t i = 0; i < CHANGES; i++) {
        const uint64_t bits = hash64_u64(i);
        const uint8_t key = (uint8_t)(bits >> 56);
        row = (struct store_row){
            {&key, 1}, {value, i % VALUE_SIZE}, 1 + bits % 7, .gone = bits % 5 == 0};
        if (!row.gone && bits % 3 == 0) { row.expires_at = NOW + bits % 2; }
        assert_int_equal(store_sort_add(sort, &row, NULL), STATUS_OK);
        if (row.version >= newest[key].version) { newest[key] = row; }
    }
    struct store_source *rows = store_sort_finish(sort, NULL, NOW);
    for (int pass = 0; pass < 2; pass++, rows->rewind(rows)) {
        for (size_t key = 0; key < KEYS; key++) {
            if (newest[key].version == 0 || newest[key].gone || newest[key].expires_at == NOW) {
                continue;
            }
            newest[key].key = slice_make(&(uint8_t){(uint8_t)key}, 1);
            assert_int_equal(rows->next(rows, &row, NULL), STATUS_OK);
            assert_true(store_rows_equal(&row, &newest[key]));
        }
        assert_int_equal(rows->next(rows, &row, NULL), STATUS_OK);
        assert_int_equal(row.key.size, 0);
    }
    rows->close(rows);
}

// Goal: the result is the same with one run per row, with a few, and with all in memory.
TEST(test_store_sort_yields_the_newest_version_of_each_key) {
    const char *directory = getenv("TEST_TMPDIR");
    assert_int_equal(setenv("TMPDIR", directory != NULL ? directory : "", 1), 0);
    check_sort(1);
    check_sort(200000);
    check_sort(SIZE_MAX);
}

// Goal: a row that cannot be spilled is an error.
TEST(test_store_sort_reports_an_unusable_directory) {
    const struct store_key none = {0};
    struct store_sort *sort = store_sort_create(&none, false, 1);
    assert_int_equal(setenv("TMPDIR", "/dev/null", 1), 0);
    assert_int_equal(store_sort_add(sort, &(struct store_row){.key = SLICE_LITERAL("k")}, NULL),
                     STATUS_IO);
    struct store_source *rows = store_sort_finish(sort, NULL, 0);
    rows->close(rows);
}
