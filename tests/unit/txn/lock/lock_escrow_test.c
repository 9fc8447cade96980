// SPDX-License-Identifier: Apache-2.0
// Compares the verdicts on counters with an enumeration of all ways that the others can end.
#include "txn/lock/lock_escrow.h"

#include "dataplane/base/prng.h"
#include "tests/lib/test.h"

#include <stdio.h>

enum { OTHERS = 3, ROUNDS = 100000 };
enum { HOLDS = 1, OUT_OF_BOUNDS = 2, OVERFLOWS = 4, BREAKS_ANOTHER = 8 };

static struct command_merge draw(struct prng *prng, int64_t number) {
    struct command_merge merge = {.type = COMMAND_MERGE_COUNTER};
    merge.amount = (int64_t)prng_below(prng, 15) - 7;
    merge.has_min = prng_chance(prng, 1, 3);
    merge.has_max = prng_chance(prng, 1, 3);
    merge.min = number - (int64_t)prng_below(prng, 7);
    merge.max = number + (int64_t)prng_below(prng, 7);
    return merge;
}

static uint32_t result_of(const struct command_merge *merge, __int128_t after) {
    if (after < INT64_MIN || after > INT64_MAX) { return OVERFLOWS; }
    const bool outside =
        (merge->has_min && after < merge->min) || (merge->has_max && after > merge->max);
    return outside ? OUT_OF_BOUNDS : HOLDS;
}

// Returns what happens if the others in `subset` commit, with the merge or any of them last.
static uint32_t results_of(const struct command_merge *merge, const struct command_merge *others,
                           uint32_t subset, __int128_t number) {
    for (uint32_t i = 0; i < OTHERS; i++) {
        if ((subset >> i & 1) != 0) { number += others[i].amount; }
    }
    uint32_t results = result_of(merge, number + merge->amount);
    for (uint32_t i = 0; i < OTHERS && results == HOLDS; i++) {
        if ((subset >> i & 1) != 0 && result_of(&others[i], number) == HOLDS &&
            result_of(&others[i], number + merge->amount) != HOLDS) {
            results |= BREAKS_ANOTHER;
        }
    }
    return results;
}

TEST(test_escrow_verdict_holds_however_the_others_end) {
    const int64_t numbers[] = {0, INT64_MIN + 6, INT64_MAX - 6};
    uint32_t verdicts[LOCK_ESCROW_DEPENDS + 1] = {0};
    struct prng prng;
    prng_init(&prng, 1);
    for (uint32_t round = 0; round < ROUNDS; round++) {
        const int64_t number = numbers[round % 3];
        const struct command_merge merge = draw(&prng, number);
        struct command_merge others[OTHERS];
        struct lock_escrow escrow;
        lock_escrow_init(&escrow);
        for (uint32_t i = 0; i < OTHERS; i++) {
            others[i] = draw(&prng, number);
            const struct lock_escrow_share share = lock_escrow_share_of(&others[i]);
            lock_escrow_add(&escrow, &share, true);
        }
        uint32_t results = 0;
        for (uint32_t subset = 0; subset < 1U << OTHERS; subset++) {
            results |= results_of(&merge, others, subset, number);
        }
        char text[24];
        (void)snprintf(text, sizeof(text), "%lld", (long long)number);
        const enum lock_escrow_verdict verdict =
            lock_escrow_decide(&escrow, &merge, slice_from_string(text), true);
        assert_true(verdict != LOCK_ESCROW_SUCCEEDS || results == HOLDS);
        assert_true(verdict != LOCK_ESCROW_FAILS || results == OUT_OF_BOUNDS ||
                    results == OVERFLOWS);
        verdicts[verdict]++;
    }
    assert_true(verdicts[LOCK_ESCROW_SUCCEEDS] > ROUNDS / 10);
    assert_true(verdicts[LOCK_ESCROW_FAILS] > ROUNDS / 100);
}
