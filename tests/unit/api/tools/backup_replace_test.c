// SPDX-License-Identifier: Apache-2.0
// The parts of an in-place restore that need no cluster.
#include "api/tools/backup/restore/backup_restore_internal.h"
#include "api/tools/backup/staging/backup_staging.h"
#include "tests/lib/test.h"

#include <stddef.h>
#include <stdint.h>

#define DAY      (UINT64_C(86400000000) << 12)
#define MARKED   "0123456789abcdef012310cc10cc10cc"
#define UNMARKED "0123456789abcdef0123456789abcdef"

TEST(test_backup_keys_overflow_only_with_distinct_keys) {
    struct backup_keys keys = {.size_left = 1000};
    for (int i = 0; i < 1000; i++) {
        backup_keys_add(&keys, SLICE_LITERAL("same"));
    }
    assert_false(backup_keys_are_all(&keys));
    for (int i = 0; i < 1000; i++) {
        backup_keys_add(&keys, slice_make(&i, sizeof(i)));
    }
    assert_true(backup_keys_are_all(&keys));
    assert_null(keys.items);
}

static bool skips(const char *value, uint64_t expires_at) {
    const struct store_row absent = {0};
    const struct store_row row = {SLICE_LITERAL("key"), slice_from_string(value), DAY,
                                  .expires_at = expires_at};
    struct backup_locks locks = {.timestamp = DAY};
    const bool skipped = backup_locks_skip(&locks, &row, &absent);
    assert_int_equal(backup_locks_skip(&locks, &absent, &row), skipped);
    backup_locks_reset(&locks);
    return skipped;
}

TEST(test_backup_locks_are_recognised_on_either_side) {
    assert_true(skips(MARKED, 2 * DAY));
    assert_true(skips(MARKED " leader", 2 * DAY));
    assert_false(skips(UNMARKED, 2 * DAY));
    assert_false(skips(MARKED, 2 * DAY + 1));
    assert_false(skips(MARKED, 0));
    assert_false(skips(MARKED "0", 2 * DAY));
    assert_false(skips("0123", 2 * DAY));
}

TEST(test_backup_plan_fits_a_fence_and_rejects_other_notes) {
    const uint64_t ten_years_ms = 3660 * UINT64_C(86400000);
    const struct backup_plan plan = {.flags = UINT8_MAX,
                                     .retention_ms = ten_years_ms,
                                     .ttl_ms = ten_years_ms,
                                     .rows = UINT64_MAX,
                                     .rows_expired = UINT64_MAX,
                                     .bytes = UINT64_MAX - 1};
    struct backup_plan read;
    struct err err;
    struct buf note;
    buf_init(&note, 1024);
    backup_plan_encode(&plan, &note);
    assert_in_range(note.size, 1, 64);
    assert_int_equal(backup_plan_decode(buf_slice(&note), &read, &err), STATUS_OK);
    assert_int_equal(read.bytes, plan.bytes);
    for (size_t size = 0; size < note.size; size++) {
        assert_int_equal(backup_plan_decode(slice_make(note.data, size), &read, &err),
                         STATUS_NOT_SUPPORTED);
    }
    assert_int_equal(buf_append(&note, SLICE_LITERAL("x")), STATUS_OK);
    assert_int_equal(backup_plan_decode(buf_slice(&note), &read, &err), STATUS_NOT_SUPPORTED);
    buf_deinit(&note);
}
