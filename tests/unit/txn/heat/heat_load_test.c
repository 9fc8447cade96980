// SPDX-License-Identifier: Apache-2.0
// Which workloads have a split key, and which requests count as load.
#include "dataplane/base/prng.h"
#include "tests/lib/test.h"
#include "txn/command/command.h"
#include "txn/heat/heat.h"
#include "txn/heat/heat_followers.h"

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#define SHARD ((struct shard_id){16})
// Keys differ only beyond what the node's sample keeps of them.
enum { KEY_SIZE = 2 * HEAT_KEY_SIZE_MAX, REQUESTS = 2000, KEYS = 1000 };

static struct heat *heat;
static struct heat_search *search;
static struct buf payload;
static struct prng prng;
static uint64_t found;  // the key of the latest verdict

static int setup(void **state) {
    (void)state;
    heat = heat_create(0, NULL);
    search = heat_search_start(heat, SHARD);
    buf_init(&payload, 1 << 12);
    prng_init(&prng, 1);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    heat_search_stop(heat, search);
    heat_destroy(heat);
    buf_deinit(&payload);
    return 0;
}

TEST_FIXTURE(setup, teardown);

// A separator may lack the last byte.
static uint64_t number_of(const struct bytes *key) {
    assert_in_range(key->size, KEY_SIZE - 1, KEY_SIZE);
    return key->data[KEY_SIZE - 2] * 256U + (key->size == KEY_SIZE ? key->data[KEY_SIZE - 1] : 0);
}

static struct slice key_of(uint64_t number, uint8_t key[KEY_SIZE]) {
    key[3] = 1;
    key[KEY_SIZE - 2] = (uint8_t)(number >> 8);
    key[KEY_SIZE - 1] = (uint8_t)number;
    return slice_make(key, KEY_SIZE);
}

static void get(uint64_t number, enum command_consistency consistency) {
    const struct slice key = key_of(number, (uint8_t[KEY_SIZE]){0});
    struct codec_writer w = codec_rewrite(&payload);
    const struct command_snapshot snapshot = {consistency, .at = {consistency == COMMAND_AT}};
    command_read_encode(&w, &(struct command_read){snapshot, 1, &key});
    heat_note(heat, 0, SHARD, COMMAND_READ, buf_slice(&payload));
}

static void put_pair(uint64_t first, uint64_t second) {
    const struct command_mutation puts[] = {
        {COMMAND_PUT, .key = key_of(first, (uint8_t[KEY_SIZE]){0})},
        {COMMAND_PUT, .key = key_of(second, (uint8_t[KEY_SIZE]){0})}};
    struct codec_writer w = codec_rewrite(&payload);
    command_commit_encode(&w,
                          &(struct command_commit){{{1}}, .mutation_count = 2, .mutations = puts});
    heat_note(heat, 0, SHARD, COMMAND_COMMIT, buf_slice(&payload));
}

// Every round after the first must have the verdict.
static void expect(void (*request)(uint64_t number), enum heat_verdict expected) {
    for (uint64_t round = 0; round < 10; round++) {
        for (uint64_t i = 0; i < REQUESTS; i++) {
            request(round * REQUESTS + i);
        }
        struct bytes *key = NULL;
        const enum heat_verdict verdict = heat_search_round(search, &key);
        if (key != NULL) { found = number_of(key); }
        bytes_unref(key);
        assert_true(round == 0 ? verdict != HEAT_SPLITS : verdict == expected);
    }
}

static void skewed(uint64_t number) {
    const uint64_t key = prng_below(&prng, number % 10 == 0 ? KEYS : KEYS / 10);
    put_pair(key + 1, key);
}

TEST(test_heat_splits_where_the_requests_halve) {
    expect(skewed, HEAT_SPLITS);
    assert_in_range(found, 45, 65);
}

static void two_keys(uint64_t number) {
    get(number % 5 < 3 ? 7 : 9, COMMAND_STRONG);
}

TEST(test_heat_separates_two_hot_keys) {
    expect(two_keys, HEAT_SPLITS);
    assert_int_equal(found, 9);
}

static void two_groups(uint64_t number) {
    get(number % 2 == 0 ? 7 : 2 * 256 + 9, COMMAND_STRONG);
}

TEST(test_heat_splits_at_the_shortest_separator) {
    expect(two_groups, HEAT_SPLITS);
    assert_int_equal(found, 2 * 256);
}

static void one_key(uint64_t number) {
    get(number % 5 == 0 ? prng_below(&prng, KEYS) : 500, COMMAND_STRONG);
}

TEST(test_heat_names_a_hot_key) {
    expect(one_key, HEAT_HOT_KEY);
    assert_int_equal(found, 500);
}

static void ascending(uint64_t number) {
    get(number, COMMAND_STRONG);
}

TEST(test_heat_does_not_split_ascending_keys) {
    expect(ascending, HEAT_SEQUENTIAL);
}

static void row_and_index(uint64_t number) {
    put_pair(number % KEYS, KEYS + prng_below(&prng, KEYS));
}

TEST(test_heat_does_not_split_transactions_apart) {
    expect(row_and_index, HEAT_SPANNING);
}

// Two gets and a commit. Only one request in six spans the median.
static void transfers(uint64_t number) {
    if (number % 3 == 0) {
        put_pair(prng_below(&prng, KEYS / 2) * 2, prng_below(&prng, KEYS / 2) * 2 + 1);
    } else {
        get(prng_below(&prng, KEYS), COMMAND_STRONG);
    }
}

TEST(test_heat_weighs_spanning_commits_by_their_cost) {
    expect(transfers, HEAT_SPANNING);
}

// Five warehouses of 200 keys. A commit spans most of its own, and one in twenty uses another.
static void warehouses(uint64_t number) {
    const uint64_t own = prng_below(&prng, 5) * 200;
    if (number % 4 == 0) {
        put_pair(own + prng_below(&prng, 5),
                 (number % 80 == 0 ? prng_below(&prng, 5) * 200 : own) + 199);
    } else {
        get(own + prng_below(&prng, 200), COMMAND_STRONG);
    }
}

TEST(test_heat_splits_between_warehouses) {
    expect(warehouses, HEAT_SPLITS);
    assert_in_range((found + 5) % 200, 0, 10);
}

static uint64_t least_spanned(uint64_t low, uint64_t middle, uint64_t high) {
    struct bytes *keys[] = {bytes_copy(key_of(low, (uint8_t[KEY_SIZE]){0})),
                            bytes_copy(key_of(middle, (uint8_t[KEY_SIZE]){0})),
                            bytes_copy(key_of(high, (uint8_t[KEY_SIZE]){0}))};
    const struct bytes *key = heat_search_least_spanned(search, keys[0], keys[1], keys[2]);
    const uint64_t number = number_of(key);
    for (size_t i = 0; i < 3; i++) {
        bytes_unref(keys[i]);
    }
    return number;
}

TEST(test_heat_finds_the_least_spanned_key_near_the_middle) {
    assert_int_equal(least_spanned(250, 500, 750), 500);
    for (uint64_t i = 0; i < REQUESTS; i++) {
        put_pair(i % 4 * 200, i % 4 * 200 + 199);
    }
    assert_int_equal(least_spanned(150, 400, 650), 400);
    assert_int_equal(least_spanned(150, 390, 650), 400);
    assert_int_equal(least_spanned(450, 500, 750), 600);
    assert_int_equal(least_spanned(450, 500, 550), 500);
}

TEST(test_heat_shortens_the_least_spanned_key) {
    for (uint64_t i = 0; i < REQUESTS; i++) {
        put_pair(i % 4 * 256 + 10, i % 4 * 256 + 200);
    }
    assert_int_equal(least_spanned(300, 400, 700), 2 * 256);
}

static void leaderless(uint64_t number) {
    get(number % KEYS, COMMAND_ANY);
    heat_note(heat, 0, SHARD, COMMAND_RENEW, SLICE_EMPTY);
}

static void add_up(void *ctx, struct shard_id shard, enum heat_class class, double requests) {
    (void)shard;
    assert_int_equal(class, HEAT_READ);
    *(double *)ctx += requests;
}

static void add_follower_reads(void *ctx, struct shard_id shard, double requests) {
    add_up(ctx, shard, HEAT_READ, requests);
}

static void in_transaction(uint64_t number) {
    (void)number;
    get(prng_below(&prng, KEYS), COMMAND_AT);
}

// Regression: only the first read of a transaction counted, so a keyspace of one shard never split.
TEST(test_heat_reads_at_a_timestamp_are_load) {
    expect(in_transaction, HEAT_SPLITS);
    double requests = 0;
    (void)heat_of_second(heat, 0, add_up, &requests);
    assert_int_equal((uint64_t)(requests + 0.5), 10 * REQUESTS);
}

TEST(test_heat_renewals_and_follower_reads_are_no_load) {
    expect(leaderless, HEAT_UNDECIDED);
    expect(ascending, HEAT_SEQUENTIAL);
    heat_note_busy(heat, 0, 5);
    double requests = 0;
    const struct heat_totals totals = heat_of_second(heat, 0, add_up, &requests);
    assert_int_equal(totals.requests, 20 * REQUESTS);
    assert_int_equal(totals.busy_ns, 5);
    assert_in_range((uint64_t)requests, 8 * REQUESTS, 12 * REQUESTS);
    heat_follower_reads(heat, 0, add_follower_reads, &requests);
    assert_int_equal((uint64_t)(requests + 0.5), totals.requests);
    assert_int_equal(heat_of_second(heat, HEAT_SECONDS, add_up, &requests).requests, 0);
}
