// SPDX-License-Identifier: Apache-2.0
// Trimming, checked key by key on random spans.
#include "txn/command/command_spans.h"

#include "dataplane/base/prng.h"
#include "tests/lib/test.h"

#include <string.h>

enum { PIECES_MAX = 60, LETTERS = 26, CLASSES = 4 };

static struct slice letter(uint64_t index) {
    return slice_make((const uint8_t *)"abcdefghijklmnopqrstuvwxyz{" + index, 1);
}

// Counts the pieces that cover each letter, apart for each group and for keys and ranges.
static void count_covers(const struct command_piece *pieces, uint32_t count,
                         uint32_t out[CLASSES][LETTERS]) {
    for (const struct command_piece *it = pieces; it < pieces + count; it++) {
        const bool is_range = it->span.end.size > 0;
        const int first = it->span.start.data[0] - 'a';
        const int end = is_range ? it->span.end.data[0] - 'a' : first + 1;
        assert_true(first < end);
        for (int i = first; i < end && !it->is_redundant; i++) {
            out[2 * it->group + is_range][i]++;
        }
    }
}

TEST(test_each_key_is_covered_exactly_once) {
    struct prng prng;
    prng_init(&prng, 1);
    for (uint32_t round = 0; round < 2000; round++) {
        struct command_piece before[PIECES_MAX];
        struct command_piece after[PIECES_MAX];
        const uint32_t count = round % (PIECES_MAX + 1);
        for (uint32_t i = 0; i < count; i++) {
            const uint64_t start = prng_below(&prng, LETTERS);
            const uint64_t length = prng_below(&prng, LETTERS + 1 - start) % 7;
            after[i] = before[i] = (struct command_piece){
                {letter(start), length > 0 ? letter(start + length) : SLICE_EMPTY},
                .group = (uint32_t)prng_below(&prng, 2)};
        }
        command_spans_trim(after, count);
        uint32_t wanted[CLASSES][LETTERS] = {0};
        uint32_t found[CLASSES][LETTERS] = {0};
        count_covers(before, count, wanted);
        count_covers(after, count, found);
        for (uint32_t i = 0; i < CLASSES * LETTERS; i++) {
            assert_int_equal(found[i / LETTERS][i % LETTERS], wanted[i / LETTERS][i % LETTERS] > 0);
        }
        for (uint32_t i = 0; i < count; i++) {
            assert_true(slice_compare(before[i].span.start, after[i].span.start) <= 0);
            assert_true(slice_equal(before[i].span.end, after[i].span.end));
        }
    }
}
