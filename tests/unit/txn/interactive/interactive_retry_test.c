// SPDX-License-Identifier: Apache-2.0
// Which keys a retry locks, and the token that carries them.
#include "txn/interactive/interactive_retry.h"

#include "tests/lib/test.h"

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

static struct interactive_retry retry;
static struct buf token;

static int setup(void **state) {
    (void)state;
    interactive_init(&txn, BYTES_MAX);
    buf_init(&token, INTERACTIVE_RETRY_SIZE_MAX);
    retry.begin.v = 7;
    return 0;
}

static int teardown(void **state) {
    (void)state;
    interactive_deinit(&txn);
    interactive_retry_deinit(&retry);
    buf_deinit(&token);
    return 0;
}

TEST_FIXTURE(setup, teardown);

// Notes a conflict, and passes the result through a token.
static void conflict(struct slice at, uint64_t elapsed_ms) {
    const struct interactive_conflict cause = {KEYSPACE, shard_user_key(at), elapsed_ms * 1000000,
                                               false};
    interactive_retry_note(&retry, &txn, &cause);
    struct codec_writer w = codec_rewrite(&token);
    interactive_retry_encode(&w, &retry);
    assert_int_equal(w.status, STATUS_OK);
    interactive_retry_deinit(&retry);
    assert_int_equal(interactive_retry_decode(buf_slice(&token), KEYSPACE, &retry), STATUS_OK);
    assert_int_equal(retry.begin.v, 7);
}

static void expect_keys(const uint32_t *numbers, uint32_t count) {
    assert_int_equal(retry.key_count, count);
    for (uint32_t i = 0; i < count; i++) {
        assert_true(slice_equal(bytes_slice(retry.keys[i]), key(numbers[i])));
    }
}

TEST(test_locks_escalate_with_conflicts) {
    get(1);
    get(2);
    get(3);
    put(2);
    scan(10, 20, false);
    get(17);
    assert_true(interactive_use(&txn, 0, 2));
    conflict(key(1), 0);
    expect_keys(NULL, 0);
    conflict(key(2), 0);
    conflict(key(1), 100);
    expect_keys((uint32_t[]){2}, 1);
    for (int i = 4; i < 8; i++) {
        conflict(key(1), 0);
        expect_keys((uint32_t[]){1, 2}, 2);
    }
    conflict(key(2), 0);
    expect_keys((uint32_t[]){2, 1, 3, 17, 10, 12}, 6);
}

TEST(test_a_slow_attempt_counts_four_times) {
    get(1);
    get(2);
    conflict(key(2), 101);
    expect_keys((uint32_t[]){2}, 1);
    conflict(sized_key(0, SHARD_KEYSPACE_PREFIX_SIZE), 101);
    expect_keys((uint32_t[]){2, 1}, 2);
}

TEST(test_a_quiet_key_is_locked_last_unless_it_is_written) {
    for (uint32_t number = 1; number <= 4; number++) {
        if (number == 3) { scan(10, 12, false); }
        get(number);
        if (number > 1) { interactive_note_quiet(&txn, key(number)); }
    }
    put(4);
    interactive_narrow(&txn, 0, 0);
    conflict(key(1), 101);
    conflict(key(1), 101);
    expect_keys((uint32_t[]){1, 4, 10}, 3);
    conflict(key(1), 101);
    expect_keys((uint32_t[]){1, 4, 10, 2, 3}, 5);
}

TEST(test_a_token_is_bounded_and_keeps_the_latest_conflict) {
    for (uint32_t number = 0; number < 300; number++) {
        const struct slice at = sized_key(number, number < 200 ? KEY_SIZE : SHARD_KEY_SIZE_MAX);
        conflict(at, 101);
        assert_true(slice_equal(bytes_slice(retry.keys[0]), at));
        assert_in_range(retry.key_count, 1, INTERACTIVE_RETRY_KEYS_MAX);
        assert_in_range(retry.keys_size, 1, INTERACTIVE_RETRY_KEYS_SIZE_MAX);
    }
}

TEST(test_a_damaged_token_is_rejected) {
    struct interactive_retry other;
    conflict(key(1), 101);
    for (size_t i = 0; i < token.size; i++) {
        assert_int_equal(interactive_retry_decode(slice_make(token.data, i), KEYSPACE, &other),
                         STATUS_CORRUPT);
        token.data[i] ^= 1;
        assert_int_equal(interactive_retry_decode(buf_slice(&token), KEYSPACE, &other),
                         STATUS_CORRUPT);
        token.data[i] ^= 1;
    }
}
