// SPDX-License-Identifier: Apache-2.0
// A retry that reaches a restored keyspace is compared with the hash of its first attempt.
#include "dataplane/shard/shard_home.h"
#include "tests/lib/test.h"
#include "txn/command/command_context.h"
#include "txn/command/command_effect.h"
#include "txn/command/command_merge.h"
#include "txn/command/command_records.h"
#include "txn/command/command_topic.h"

#include <stddef.h>
#include <stdint.h>

enum { BUF_MAX = 4096, KEYS = 4, KEY_SIZE = SHARD_KEYSPACE_PREFIX_SIZE + 1 };

struct request {
    uint32_t keyspace;
    uint32_t topic;
    int64_t amount;
    bool only_emits;
};

// Encodes the request as a shard of that keyspace receives it. The caller ends the result.
static struct buf encode(struct request request) {
    uint8_t keys[KEYS][KEY_SIZE];
    uint8_t end[SHARD_KEYSPACE_PREFIX_SIZE];
    struct slice key[KEYS];
    struct buf bufs[3];
    struct codec_writer w[3];
    for (size_t i = 0; i < KEYS; i++) {
        shard_keyspace_prefix(request.keyspace, keys[i]);
        keys[i][SHARD_KEYSPACE_PREFIX_SIZE] = (uint8_t)('a' + i);
        key[i] = slice_make(keys[i], KEY_SIZE);
    }
    for (size_t i = 0; i < 3; i++) {
        buf_init(&bufs[i], BUF_MAX);
        codec_writer_init(&w[i], &bufs[i]);
    }
    shard_keyspace_prefix(request.keyspace + 1, end);
    const bool in_home = shard_is_home(request.keyspace);
    command_emit_encode(&w[0], &(struct command_emit){.topic = request.topic});
    command_merge_encode(
        &w[1],
        &(struct command_merge){COMMAND_MERGE_COUNTER, .has_min = true, .amount = request.amount,
                                .home_op = in_home ? COMMAND_HOME_STOCK_FINAL : COMMAND_HOME_NONE,
                                .homes = (uint16_t)request.keyspace});
    const struct command_mutation mutations[] = {
        {COMMAND_EMIT, key[0], .value = buf_slice(&bufs[0])},
        {COMMAND_MERGE, key[1], .value = buf_slice(&bufs[1])},
        {COMMAND_DELETE_RANGE, key[3], .value = slice_make(end, sizeof(end))}};
    const struct command_span read = {key[0], key[2]};
    const struct command_condition condition = {COMMAND_ABSENT, .key = key[2]};
    const struct command_commit whole = {{{1}}, {5},   1,          1,
                                         3,     &read, &condition, .mutations = mutations};
    const struct command_commit single = {{{1}}, .mutation_count = 1, .mutations = mutations};
    command_commit_encode(&w[2], request.only_emits ? &single : &whole);
    assert_int_equal(command_commit_verify(buf_slice(&bufs[2])), STATUS_OK);
    buf_deinit(&bufs[0]);
    buf_deinit(&bufs[1]);
    return bufs[2];
}

static bool matches(struct request first, struct command_origin origin, struct request retry) {
    struct buf sent = encode(first);
    struct buf again = encode(retry);
    const uint64_t hash = first.only_emits ? command_commit_sent_hash(buf_slice(&sent))
                                           : command_commit_name(buf_slice(&sent));
    const bool result = command_origin_matches(&origin, buf_slice(&again), hash);
    buf_deinit(&sent);
    buf_deinit(&again);
    return result;
}

// Regression: the hash covered the keyspace's id, so a retry was refused as a different commit.
TEST(test_a_retry_matches_after_two_restores) {
    const struct command_origin none = {0};
    const uint32_t reused = 2 + COMMAND_TOPICS_MAX;
    const struct command_origin once =
        command_origin_after(&none, 7, (uint32_t[COMMAND_TOPICS_MAX]){[2] = 1});
    const struct command_origin twice =
        command_origin_after(&once, 9, (uint32_t[COMMAND_TOPICS_MAX]){reused});
    for (int single = 0; single < 2; single++) {
        const struct request first = {7, 3, -1, single};
        assert_true(matches(first, once, (struct request){9, 1, -1, single}));
        assert_true(matches(first, twice, (struct request){4, reused, -1, single}));
    }
}

TEST(test_a_sale_matches_in_homes_and_ordinary_keyspaces) {
    const uint32_t keyspaces[] = {3, shard_home_keyspace(4, 1), shard_home_keyspace(9, 15)};
    for (size_t from = 0; from < 3; from++) {
        for (size_t to = 0; to < 3; to++) {
            assert_true(matches((struct request){keyspaces[from], 1, -1, false},
                                (struct command_origin){.keyspace = keyspaces[from]},
                                (struct request){keyspaces[to], 1, -1, false}));
        }
    }
}

TEST(test_a_different_commit_does_not_match) {
    const struct request first = {7, 1, -1, false};
    const struct command_origin origin = {.keyspace = 7};
    assert_false(matches(first, origin, (struct request){9, 1, -2, false}));
    assert_false(matches(first, origin, (struct request){9, 2, -1, false}));
    assert_false(matches(first, origin, (struct request){9, 1, -1, true}));
}

TEST(test_outcomes_and_records_keep_their_origin) {
    const struct command_origin origin = {7, {[1] = 5, [COMMAND_TOPICS_MAX - 1] = 1}};
    for (uint32_t count = 0; count < 2; count++) {
        const struct command_counters counters = {count, {{1, -3, {0}}}};
        struct command_outcome outcome = {.timestamp = {8}, .counters = counters, .origin = origin};
        struct codec_writer w;
        struct codec_reader r;
        struct buf buf;
        buf_init(&buf, BUF_MAX);
        codec_writer_init(&w, &buf);
        command_outcome_encode(&w, &outcome);
        codec_reader_init(&r, buf_slice(&buf));
        outcome = (struct command_outcome){0};
        assert_int_equal(command_outcome_decode(&r, &outcome), STATUS_OK);
        assert_memory_equal(&outcome.origin, &origin, sizeof(origin));
        assert_int_equal(outcome.counters.count, count);
        buf_deinit(&buf);

        uint8_t key[COMMAND_RECORD_KEY_SIZE_MAX];
        uint8_t value[COMMAND_FACT_VALUE_SIZE_MAX];
        struct command_fact fact = {.created = {8}, .counters = counters, .origin = origin};
        const struct command_record record = {command_fact_key(&fact, key),
                                              .value = command_fact_value(&fact, value)};
        assert_int_equal(command_fact_decode(&record, &fact), STATUS_OK);
        assert_memory_equal(&fact.origin, &origin, sizeof(origin));
        assert_int_equal(fact.counters.count, count);
    }
}
