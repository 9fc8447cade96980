// SPDX-License-Identifier: Apache-2.0
// Where the messages of a watch end, and which of them get a cursor.
#include "txn/watch/watch_batch.h"

#include "tests/lib/test.h"

#include <stddef.h>
#include <stdint.h>

#define TS(v) ((struct hlc_ts){v})
enum { SMALL = 100, LARGE = 1 << 20 };

TEST(test_a_cursor_never_splits_a_commit) {
    struct watch_batch batch = {0};
    assert_false(watch_batch_end_message(&batch, HLC_ZERO));
    assert_true(watch_batch_end_message(&batch, TS(5)));
    assert_true(watch_batch_add(&batch, TS(10)));
    assert_false(watch_batch_should_end(&batch, TS(9), TS(9), LARGE));
    assert_false(watch_batch_end_message(&batch, TS(9)));
    assert_true(watch_batch_end_message(&batch, TS(10)));
}

TEST(test_a_busy_watch_gets_cursors) {
    struct watch_batch batch = {0};
    assert_true(watch_batch_add(&batch, TS(10)));
    assert_false(watch_batch_should_end(&batch, TS(10), TS(10), SMALL));
    assert_true(watch_batch_should_end(&batch, TS(10), TS(10), LARGE / 2));
    // Once a batch spans messages, the first boundary ends it.
    assert_true(watch_batch_add(&batch, TS(11)));
    assert_false(watch_batch_end_message(&batch, TS(10)));
    assert_true(watch_batch_should_end(&batch, TS(11), TS(11), SMALL));
    assert_true(watch_batch_end_message(&batch, TS(11)));
    assert_false(watch_batch_should_end(&batch, TS(11), TS(11), 0));
}

TEST(test_a_restore_is_a_batch_of_its_own) {
    struct watch_batch batch = {0};
    assert_true(watch_batch_add(&batch, TS(10)));
    assert_true(watch_batch_should_end(&batch, TS(12), TS(19), SMALL));
    assert_true(watch_batch_end_message(&batch, TS(12)));
    assert_false(watch_batch_should_end(&batch, TS(12), TS(19), 0));
    assert_true(watch_batch_add(&batch, TS(20)));
    assert_false(watch_batch_should_end(&batch, TS(12), TS(20), LARGE));
    assert_false(watch_batch_end_message(&batch, TS(12)));
}

TEST(test_changes_continue_from_the_snapshot) {
    struct watch_batch batch = {.snapshot = TS(10)};
    assert_false(watch_batch_add(&batch, TS(10)));
    assert_true(watch_batch_add(&batch, TS(11)));
}

TEST(test_only_a_whole_cursor_decodes) {
    uint8_t bytes[WATCH_CURSOR_SIZE + 1] = {0};
    struct watch_cursor cursor = {0};
    const struct slice encoded = watch_cursor_encode((struct watch_cursor){7, TS(9)}, bytes);
    for (size_t size = 0; size <= sizeof(bytes); size++) {
        assert_int_equal(watch_cursor_decode(slice_make(bytes, size), &cursor),
                         size == encoded.size ? STATUS_OK : STATUS_CORRUPT);
    }
    assert_int_equal(cursor.keyspace, 7);
    assert_int_equal(cursor.after.v, 9);
    bytes[0]++;
    assert_int_equal(watch_cursor_decode(encoded, &cursor), STATUS_CORRUPT);
}
