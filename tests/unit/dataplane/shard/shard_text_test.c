// SPDX-License-Identifier: Apache-2.0
// Split keys for text.
#include "dataplane/shard/shard_text.h"

#include "tests/lib/test.h"

#include <stdint.h>

TEST(test_split_keys_ascend_for_every_shard_count) {
    for (uint32_t shards = 4096; shards > 0; shards -= 1 + shards / 16) {
        uint8_t space[2][SHARD_TEXT_SPLIT_SIZE];
        struct slice previous = SLICE_EMPTY;
        for (uint32_t i = 0; i + 1 < shards; i++) {
            const struct slice key = shard_text_split(i, shards, space[i % 2]);
            assert_true(slice_compare(previous, key) < 0);
            previous = key;
        }
    }
}
