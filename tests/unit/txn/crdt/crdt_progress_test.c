// SPDX-License-Identifier: Apache-2.0
// Spans, vectors and baselines of three homes.
#include "tests/lib/test.h"
#include "txn/crdt/crdt.h"

enum { A, B, C, SENT, COUNT };

static struct crdt_progress all[COUNT];

static int setup(void **state) {
    (void)state;
    for (uint32_t home = A; home <= C; home++) {
        assert_int_equal(crdt_progress_load(&all[home], SLICE_EMPTY, home, HLC_MAX), STATUS_OK);
    }
    return 0;
}

static int teardown(void **state) {
    (void)state;
    for (uint32_t i = 0; i < COUNT; i++) {
        crdt_progress_deinit(&all[i]);
    }
    return 0;
}

TEST_FIXTURE(setup, teardown);

static const struct crdt_progress *sent(uint32_t home, uint64_t at) {
    assert_int_equal(
        crdt_progress_load(&all[SENT], bytes_slice(all[home].encoded), home, (struct hlc_ts){at}),
        STATUS_OK);
    return &all[SENT];
}

static void scan(uint32_t home, const struct crdt_progress *from, const char *start,
                 const char *end) {
    crdt_progress_scanned(&all[home], from, slice_from_string(start), slice_from_string(end));
}

static uint64_t reached(uint32_t home, const char *key, uint32_t source) {
    return crdt_progress_at(&all[home], slice_from_string(key))->of[source].v;
}

TEST(test_a_scan_raises_only_its_range) {
    scan(B, sent(A, 10), "", "m");
    scan(B, sent(A, 20), "", "f");
    assert_int_equal(reached(B, "e", A), 20);
    assert_int_equal(reached(B, "f", A), 10);
    assert_int_equal(reached(B, "m", A), 0);
    assert_int_equal(crdt_progress_min(&all[B]).of[A].v, 0);
    assert_false(crdt_progress_is_uniform(bytes_slice(all[B].encoded)));
    scan(B, sent(A, 20), "f", "");
    assert_true(crdt_progress_is_uniform(bytes_slice(all[B].encoded)));
    assert_int_equal(reached(B, "z", A), 20);
}

TEST(test_a_third_home_must_reach_the_baseline) {
    scan(B, sent(A, 10), "", "");
    crdt_progress_advance(&all[B], sent(A, 30));
    assert_int_equal(crdt_progress_below_baseline(&all[A], sent(B, 5)), 0);
    crdt_progress_advance(&all[C], sent(A, 9));
    assert_int_equal(crdt_progress_below_baseline(&all[C], sent(B, 5)), 1 << A);
    crdt_progress_advance(&all[C], sent(A, 10));
    assert_int_equal(crdt_progress_below_baseline(&all[C], sent(B, 5)), 0);
}

TEST(test_half_a_scan_of_a_lost_home_is_passed_on) {
    scan(B, sent(A, 10), "", "m");
    scan(C, sent(B, 5), "", "");
    assert_int_equal(reached(C, "a", A), 10);
    assert_int_equal(reached(C, "z", A), 0);
    assert_int_equal(crdt_progress_below_baseline(&all[C], sent(B, 6)), 0);
    assert_int_equal(crdt_progress_below_baseline(&all[B], sent(C, 7)), 0);
}

TEST(test_a_truncated_progress_is_corrupt) {
    scan(B, sent(A, 10), "", "m");
    struct slice encoded = bytes_slice(all[B].encoded);
    while (--encoded.size > 0) {
        assert_int_equal(crdt_progress_load(&all[C], encoded, C, HLC_MAX), STATUS_CORRUPT);
    }
}
