// SPDX-License-Identifier: Apache-2.0
#include "dataplane/base/fair_pool.h"

#include "dataplane/base/prng.h"
#include "tests/lib/test.h"

#include <stdint.h>

enum { CAPACITY = 640, OWNERS = 40 };

static uint64_t fill(struct fair_pool *pool, uint64_t owner) {
    while (fair_pool_take(pool, owner, 1)) {
        assert_true(pool->used <= fair_pool_slots((uint32_t)pool->capacity));
    }
    return fair_pool_held(pool, owner);
}

TEST(test_a_full_pool_admits_light_owners) {
    struct fair_pool pool = {.capacity = CAPACITY};
    assert_int_equal(fill(&pool, 100), CAPACITY);
    for (uint64_t owner = 0; owner < 8; owner++) {
        assert_int_equal(fill(&pool, owner), CAPACITY / 64);
    }
    assert_int_equal(fill(&pool, 8), 0);
    assert_int_equal(fair_pool_held_max(&pool), CAPACITY);
    fair_pool_release(&pool, 100, 1);
    assert_false(fair_pool_admits(&pool, 100, 1));
    assert_int_equal(fill(&pool, 8), 1);
    fair_pool_deinit(&pool);
}

TEST(test_reserves_outlast_the_headroom) {
    for (uint32_t capacity = 1; capacity <= CAPACITY; capacity++) {
        struct fair_pool pool = {.capacity = capacity};
        for (uint64_t owner = 0; fill(&pool, owner) > 0; owner++) {}
        assert_true(fill(&pool, FAIR_OWNER_ROOT) > 0);
        assert_true(fill(&pool, FAIR_OWNER_SYSTEM) > 0);
        assert_int_equal(pool.used, fair_pool_slots(capacity));
        fair_pool_deinit(&pool);
    }
}

TEST(test_an_empty_pool_or_reserve_admits_any_amount) {
    struct fair_pool pool = {.capacity = 1};
    assert_true(fair_pool_take(&pool, 1, CAPACITY));
    assert_false(fair_pool_take(&pool, 2, CAPACITY));
    assert_true(fair_pool_take(&pool, FAIR_OWNER_ROOT, CAPACITY));
    assert_false(fair_pool_take(&pool, FAIR_OWNER_ROOT, 1));
    fair_pool_deinit(&pool);
}

TEST(test_an_overdraft_leaves_the_headroom_to_others) {
    struct fair_pool pool = {.capacity = CAPACITY};
    fair_pool_charge(&pool, 1, UINT64_C(2) * CAPACITY);
    assert_true(fair_pool_take(&pool, 2, CAPACITY / 8));
    assert_false(fair_pool_admits(&pool, 3, 1));
    fair_pool_deinit(&pool);
}

TEST(test_holdings_match_a_model) {
    struct fair_pool pool = {.capacity = OWNERS};
    uint64_t held[OWNERS] = {0};
    struct prng prng;
    prng_init(&prng, 1);
    for (uint32_t step = 0; step < 20000; step++) {
        const uint64_t i = prng_below(&prng, OWNERS);
        const uint64_t owner = FAIR_OWNER_SYSTEM - i;
        assert_int_equal(fair_pool_held(&pool, owner), held[i]);
        if (prng_below(&prng, 4) == 0) {
            fair_pool_release(&pool, owner, held[i]);
            held[i] = 0;
        } else {
            held[i] += fair_pool_take(&pool, owner, 1);
        }
        assert_true(pool.used <= fair_pool_slots(OWNERS));
    }
    fair_pool_deinit(&pool);
}
