// SPDX-License-Identifier: Apache-2.0
// Narrowing the read set: against a model, and at its bounds.
#include "dataplane/base/prng.h"
#include "tests/lib/test.h"
#include "txn/interactive/interactive.h"

#include <stdio.h>
#include <string.h>

enum { KEYSPACE = 1, BYTES_MAX = 16 << 20, KEY_SIZE = 8, SLOTS = 8 };

static struct interactive txn;
static struct interactive_refusal why;

// Keys sort by number. The view lasts for several more calls.
static struct slice sized_key(uint32_t number, size_t size) {
    static uint8_t space[SLOTS][SHARD_KEY_SIZE_MAX];
    static uint32_t used;
    uint8_t *out = space[used++ % SLOTS];
    memset(out, 0, size);
    shard_keyspace_prefix(KEYSPACE, out);
    shard_keyspace_prefix(number, out + SHARD_KEYSPACE_PREFIX_SIZE);
    return slice_make(out, size);
}

static struct slice key(uint32_t number) {
    return sized_key(number, KEY_SIZE);
}

static void get(uint32_t number) {
    assert_int_equal(interactive_note_key(&txn, key(number), &why), STATUS_OK);
}

static void put(uint32_t number) {
    const struct command_mutation mutation = {COMMAND_PUT, .key = key(number)};
    assert_int_equal(interactive_write(&txn, &mutation, &why), STATUS_OK);
}

// Scans [start, end), in which every even number has a row.
static void scan(uint32_t start, uint32_t end, bool reverse) {
    for (uint32_t i = 0; i < end - start; i++) {
        const uint32_t number = reverse ? end - 1 - i : start + i;
        if (number % 2 == 0) { interactive_note_row(&txn, key(number)); }
    }
    const struct command_span span = {key(start), key(end)};
    assert_int_equal(interactive_note_scan(&txn, span, reverse, &why), STATUS_OK);
}

static int setup(void **state) {
    (void)state;
    interactive_init(&txn, BYTES_MAX);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    interactive_check(&txn);
    interactive_deinit(&txn);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static bool conflicts(uint32_t number) {
    struct command_commit commit;
    const struct slice changed = key(number);
    assert_int_equal(interactive_commit(&txn, &commit), STATUS_OK);
    for (uint32_t i = 0; i < commit.read_count; i++) {
        const struct command_span *span = &commit.reads[i];
        const int order = slice_compare(span->start, changed);
        if (order == 0 || (order < 0 && slice_compare(changed, span->end) < 0)) { return true; }
    }
    return false;
}

enum { NUMBERS = 40 };

// Marks what the application has seen of a random scan, and tells the transaction.
static void scan_randomly(struct prng *prng, uint32_t index, bool seen[NUMBERS]) {
    const uint32_t start = (uint32_t)prng_below(prng, NUMBERS);
    const uint32_t end = (uint32_t)prng_between(prng, start + 1, NUMBERS);
    const bool reverse = prng_chance(prng, 1, 2);
    uint32_t rows = prng_chance(prng, 1, 5) ? UINT32_MAX : (uint32_t)prng_below(prng, 6);
    scan(start, end, reverse);
    if (rows != UINT32_MAX) {
        assert_true(interactive_use(&txn, index, rows));
        assert_true(interactive_use(&txn, index, rows / 2));
    }
    for (uint32_t i = 0; i < end - start && rows > 0; i++) {
        const uint32_t number = reverse ? end - 1 - i : start + i;
        seen[number] = true;
        rows -= number % 2 == 0;
    }
}

TEST(test_exactly_what_was_seen_conflicts) {
    struct prng prng;
    prng_init(&prng, 1);
    for (int round = 0; round < 2000; round++) {
        bool seen[NUMBERS] = {0};
        uint32_t scans = 0;
        for (uint64_t steps = prng_between(&prng, 1, 8); steps > 0; steps--) {
            const uint32_t number = (uint32_t)prng_below(&prng, NUMBERS);
            if (prng_chance(&prng, 1, 2)) {
                scan_randomly(&prng, scans++, seen);
            } else {
                get(number);
                seen[number] = true;
            }
        }
        assert_false(interactive_use(&txn, scans, 0));
        interactive_narrow(&txn, 0, 0);
        for (uint32_t number = 0; number < NUMBERS; number++) {
            assert_int_equal(conflicts(number), seen[number]);
        }
        (void)teardown(state);
        (void)setup(state);
    }
}

TEST(test_a_long_scan_has_bounded_memory_and_narrows_its_last_page) {
    enum { PAGE = 2000, PAGES = 500, FIRST = 10 * PAGE, LAST = FIRST + (PAGES - 1) * PAGE };
    scan(0, PAGE, false);
    for (uint32_t start = FIRST; start <= LAST; start += PAGE) {
        scan(start, start + PAGE, false);
        assert_in_range(interactive_memory_size(&txn), 0, (1 << 20) + 4096);
    }
    assert_true(interactive_use(&txn, 0, 1) && interactive_use(&txn, PAGES, 900));
    interactive_narrow(&txn, 0, 0);
    assert_true(conflicts(0) && conflicts(FIRST) && conflicts(LAST - 1) && conflicts(LAST + 1798));
    assert_false(conflicts(1) || conflicts(LAST + 1799));
}

TEST(test_many_scans_keep_their_first_rows_and_lose_nothing_seen) {
    enum { STEP = 2002, SCANS = 1100, KEPT = 1024 };
    for (uint32_t i = 0; i < SCANS; i++) {
        scan(i * STEP, i * STEP + 2000, false);
    }
    for (uint32_t i = 0; i < SCANS; i++) {
        assert_true(interactive_use(&txn, i, i % 2 == 0 ? 2 : 900));
    }
    interactive_narrow(&txn, 0, 0);
    for (uint32_t i = 0; i < SCANS; i++) {
        assert_true(conflicts(i * STEP + (i % 2 == 0 ? 2 : 1798)));
        if (i % 2 == 0) { assert_int_equal(conflicts(i * STEP + 3), i < SCANS - KEPT); }
    }
}

// The span absorbs the gets, so the full read set has one entry and the narrow one thousands.
TEST(test_narrowing_never_exceeds_a_limit) {
    const uint32_t cases[][3] = {{COMMAND_OPS_MAX - 1, 0, false},
                                 {COMMAND_OPS_MAX - 1, 1, true},
                                 {COMMAND_OPS_MAX + 1, 0, true}};
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        scan(0, 2 * COMMAND_OPS_MAX, false);
        for (uint32_t number = 1; number <= cases[i][0]; number++) {
            get(number);
        }
        put(0);
        assert_true(interactive_use(&txn, 0, 0));
        interactive_narrow(&txn, cases[i][1], 0);
        assert_true(conflicts(cases[i][0]));
        assert_int_equal(conflicts(0), cases[i][2]);
        (void)teardown(state);
        (void)setup(state);
    }
}
