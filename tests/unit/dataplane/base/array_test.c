// SPDX-License-Identifier: Apache-2.0
#include "dataplane/base/array.h"

#include "tests/lib/test.h"

// Goal: at every size, the search finds the first of equal elements, and growth keeps them all.
TEST(test_array_is_searchable_at_every_size) {
    uint32_t *items = NULL;
    uint32_t capacity = 0;
    for (uint32_t count = 0; count < 40; count++) {
        for (uint32_t wanted = 0; wanted < 15; wanted++) {
            uint32_t at = UINT32_MAX;
            ARRAY_LOWER_BOUND(at, count, items[at] < wanted);
            assert_int_equal(at, 3 * wanted < count ? 3 * wanted : count);
        }
        ARRAY_RESERVE(items, count, capacity, 5);
        assert_true(count < capacity);
        items[count] = count / 3;
    }
    assert_int_equal(capacity, 40);
    mem_free(items);
}
