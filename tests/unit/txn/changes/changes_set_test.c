// SPDX-License-Identifier: Apache-2.0
// Compares a set of many chunks with a bitmap.
#include "txn/changes/changes_set.h"

#include "dataplane/base/prng.h"
#include "tests/lib/test.h"

#include <stddef.h>
#include <stdint.h>

enum { POSITIONS = 4000 };
static bool present[POSITIONS];

static struct command_place position(uint64_t i) {
    return (struct command_place){{i / 2}, slice_make(&"ab"[i % 2], 1)};
}

static uint64_t number(struct command_place place) {
    return place.ts.v * 2 + (place.key.data[0] == 'b');
}

static void expect_after(const struct changes_set *set, uint64_t after, uint64_t stride) {
    struct changes_iterator it = changes_set_after(set, position(after));
    for (uint64_t i = after + stride; i < POSITIONS; i += stride) {
        if (!present[i]) { continue; }
        assert_non_null(changes_iterator_get(&it));
        assert_int_equal(number(*changes_iterator_get(&it)), i);
        changes_iterator_next(&it);
    }
    assert_null(changes_iterator_get(&it));
}

TEST(test_random_updates_match_the_model) {
    size_t total = 0;
    struct changes_set left = {.total = &total};
    struct changes_set right = {.total = &total};
    struct prng prng;
    prng_init(&prng, 1);
    for (int round = 0; round < 20; round++) {
        for (int k = 0; k < 1000; k++) {
            const uint64_t i = prng_next(&prng) % POSITIONS;
            changes_set_add(&left, position(i));
            present[i] = true;
        }
        for (int k = 0; k < 200; k++) {
            present[number(changes_set_first(&left))] = false;
            present[number(changes_set_last(&left))] = false;
            changes_set_drop_first(&left);
            changes_set_drop_last(&left);
        }
        expect_after(&left, prng_next(&prng) % POSITIONS, 1);
    }
    const size_t size = left.size;
    changes_set_split(&left, SLICE_LITERAL("b"), &right);
    expect_after(&left, 0, 2);
    expect_after(&right, 1, 2);
    assert_int_equal(total, size);
    changes_set_clear(&left);
    changes_set_clear(&right);
    assert_int_equal(total, 0);
}
