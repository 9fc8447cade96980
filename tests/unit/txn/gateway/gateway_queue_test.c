// SPDX-License-Identifier: Apache-2.0
// The commit queue. Keys are single letters: a to f are on shard A, and g to o on shard B.
#include "tests/lib/test.h"
#include "tests/unit/txn/gateway/gateway_world.h"
#include "txn/command/command_merge.h"
#include "txn/gateway/gateway_claim.h"

#include <stddef.h>

enum { QUEUE_MAX = 8, CLIENTS = 12, KEYS_MAX = 101, SNAPSHOT = 10, TIMEOUT_MS = 10000 };

static struct world *world;
static struct client clients[CLIENTS];  // the index is the transaction ID
static struct story story;
static uint64_t timeout_ms;

static int setup(void **state) {
    (void)state;
    world = world_create_queued(CLIENTS, 1, QUEUE_MAX);
    timeout_ms = TIMEOUT_MS;
    for (uint32_t i = 0; i < CLIENTS; i++) {
        client_init(&clients[i]);
    }
    return 0;
}

// As in a node, the router outlives the gateway.
static int teardown(void **state) {
    (void)state;
    gateway_destroy(world->gateway);
    world->gateway = NULL;
    while (world->call_count > 0) {
        router_cancel((struct router *)(void *)world, world->calls[0]);
    }
    world_destroy(world);
    for (uint32_t i = 0; i < CLIENTS; i++) {
        assert_int_equal(clients[i].ended, clients[i].payload.size > 0);
        client_deinit(&clients[i]);
    }
    return 0;
}

TEST_FIXTURE(setup, teardown);

static struct slice key_of(char letter) {
    static uint8_t keys[UINT8_MAX + 1][SHARD_KEYSPACE_PREFIX_SIZE + 1];
    uint8_t *key = keys[(uint8_t)letter];
    shard_keyspace_prefix(1, key);
    key[SHARD_KEYSPACE_PREFIX_SIZE] = (uint8_t)letter;
    return slice_make(key, sizeof(keys[0]));
}

// Returns whether the commit reached the router at once.
static bool submit(uint32_t client, uint64_t id, const struct command_commit *request) {
    const uint32_t started = world->started;
    client_commit(world, &clients[client], id, timeout_ms, request);
    return world->started > started;
}

static bool commit(uint32_t id, const char *reads, const char *writes) {
    struct command_span spans[KEYS_MAX];
    struct command_mutation puts[KEYS_MAX];
    struct command_commit request = {.reads = spans, .mutations = puts};
    for (; *reads != 0; reads++) {
        spans[request.read_count++] = (struct command_span){.start = key_of(*reads)};
        request.snapshot.v = SNAPSHOT;
    }
    for (; *writes != 0; writes++) {
        puts[request.mutation_count++] =
            (struct command_mutation){.kind = COMMAND_PUT, .key = key_of(*writes)};
    }
    return submit(id, id, &request);
}

// Whether the router has the single-shard commit.
static bool is_sent(uint32_t id) {
    for (uint32_t i = 0; i < world->call_count; i++) {
        if (world->calls[i] == &clients[id].call) { return true; }
    }
    return false;
}

static uint64_t queued(void) {
    return gateway_stats(world->gateway).queued;
}

// Answers a single-shard commit: committed at `timestamp`, or with a stale read if that is 0.
static void answer(uint32_t id, uint64_t timestamp) {
    const struct command_txn_answer stale = {.state = COMMAND_TXN_ABORTED,
                                             .reason = COMMAND_REASON_READ};
    struct buf payload;
    assert_true(is_sent(id));
    buf_init(&payload, 1024);
    struct codec_writer w = codec_rewrite(&payload);
    if (timestamp != 0) {
        command_outcome_encode(&w, &(struct command_outcome){.timestamp = {timestamp}});
    } else {
        command_txn_answer_encode(&w, &stale);
    }
    world_end(world, &clients[id].call,
              &(struct router_result){.status = timestamp != 0 ? STATUS_OK : STATUS_ABORTED_RETRY,
                                      .certificate.method = COMMAND_METHOD_LOG,
                                      .payload = buf_slice(&payload)});
    buf_deinit(&payload);
}

static void succeed(uint32_t id) {
    answer(id, SNAPSHOT + 1);
}

static void reject(uint32_t id) {
    answer(id, 0);
}

// Commit 1 runs, and commit 2 waits for it.
static void contend(void) {
    assert_true(commit(1, "a", "a"));
    assert_false(commit(2, "a", "a"));
}

TEST(test_queue_turn_spans_all_attempts) {
    assert_true(commit(1, "", "ah"));
    assert_false(commit(2, "", "bh"));
    world_refused(world, WORLD_B, COMMAND_REASON_LOCKED);
    world_resolved(world, WORLD_A, COMMAND_DECIDE_ABORT, COMMAND_TXN_ABORTED, 0);
    world_prepared(world, WORLD_B, 5);
    assert_int_equal(queued(), 1);
    world_prepared(world, WORLD_A, 5);
    world_prepared(world, WORLD_A, 6);
    world_prepared(world, WORLD_B, 6);
    assert_int_equal(client_outcome(&clients[1]).timestamp.v, 5);
    assert_int_equal(client_outcome(&clients[2]).timestamp.v, 6);
}

TEST(test_queue_compatible_commits_share_keys) {
    assert_true(commit(1, "a", "b"));
    assert_true(commit(2, "a", "b"));
    assert_false(commit(3, "c", "a"));
    assert_false(commit(4, "", "bh"));
    succeed(1);
    assert_int_equal(queued(), 2);
    succeed(2);
    assert_int_equal(queued(), 0);

    struct buf add;
    buf_init(&add, 1024);
    struct codec_writer w = codec_rewrite(&add);
    command_merge_encode(&w, &(struct command_merge){.type = COMMAND_MERGE_COUNTER, .amount = 1});
    const struct command_mutation merges[] = {
        {.kind = COMMAND_MERGE, .key = KEY("e"), .value = buf_slice(&add)},
        {.kind = COMMAND_MERGE, .key = KEY("k"), .value = buf_slice(&add)}};
    const struct command_commit request = {.mutation_count = 2, .mutations = merges};
    assert_true(submit(5, 5, &request));
    assert_true(submit(6, 6, &request));
    assert_false(commit(7, "e", "f"));
    buf_deinit(&add);
}

TEST(test_queue_is_bypassed) {
    const struct command_mutation puts[] = {{.kind = COMMAND_PUT, .key = KEY("a")},
                                            {.kind = COMMAND_PUT, .key = KEY("h")}};
    const struct command_condition exists = {.kind = COMMAND_EXISTS, .key = KEY("a")};
    struct command_commit request = {.mutation_count = 2, .mutations = puts, .conditions = &exists};
    assert_true(submit(1, 1, &request));
    assert_true(submit(2, 1, &request));  // a duplicate
    assert_true(commit(3, "", "a"));
    request.condition_count = 1;
    assert_true(submit(4, 4, &request));
    char many[KEYS_MAX + 1] = {0};
    for (uint32_t i = 0; i < KEYS_MAX; i++) {
        many[i] = (char)('z' - i);
    }
    assert_true(commit(5, "", many));
    assert_false(commit(6, "", many + 1));
}

TEST(test_queue_is_bypassed_when_full) {
    for (uint32_t id = 1; id < CLIENTS; id++) {
        assert_int_equal(commit(id, "a", "a"), id == 1 || id > QUEUE_MAX);
    }
}

TEST(test_queue_is_bypassed_with_claims) {
    contend();
    clients[3].call.holds_claims = true;
    assert_true(commit(3, "a", "a"));
}

TEST(test_queue_waiter_is_overtaken_only_briefly) {
    assert_true(commit(1, "a", "a"));
    assert_false(commit(2, "ab", "ab"));
    assert_true(commit(3, "b", "b"));
    world_advance(world, 201);
    answer(3, SNAPSHOT);
    assert_false(commit(4, "b", "b"));
    answer(1, SNAPSHOT);
    assert_false(is_sent(4));
    answer(2, SNAPSHOT);
    assert_true(is_sent(4));
}

TEST(test_queue_retry_keeps_its_turn) {
    contend();
    world_advance(world, 300);
    reject(1);
    world_advance(world, 199);  // a slow commit gets a longer window
    assert_true(commit(1, "a", "a"));
    reject(1);
    world_advance(world, 49);
    assert_false(is_sent(2));
    world_advance(world, 1);
    assert_true(is_sent(2));
}

TEST(test_queue_retry_with_other_keys_frees_the_old_ones) {
    contend();
    assert_true(commit(3, "b", "b"));
    reject(1);
    assert_false(commit(1, "b", "b"));
    world_advance(world, 0);
    assert_true(is_sent(2));
}

TEST(test_queue_retry_with_claims_gives_up_its_turn) {
    contend();
    reject(1);
    struct gateway_claim claim = {.txn.v = {1}, .begin = {1}};
    const struct slice key = KEY("a");
    gateway_claim_init(&claim, world->gateway);
    assert_int_equal(gateway_claim_take(&claim, &key, 1, UINT64_MAX), STATUS_OK);
    world_advance(world, 0);
    gateway_claim_end(&claim);
    assert_true(is_sent(2));
}

TEST(test_queue_adapts_to_clients_that_do_not_retry) {
    for (uint32_t id = 1; id <= 7; id++) {
        assert_int_equal(commit(id, "a", "a"), id == 1);
    }
    for (uint32_t id = 1; id <= 4; id++) {
        reject(id);
        world_advance(world, 50);
    }
    assert_int_equal(queued(), 0);
    assert_true(commit(8, "a", "a"));
    reject(8);
    assert_true(commit(8, "a", "a"));
    assert_false(commit(9, "a", "a"));
}

TEST(test_queue_turn_ends_despite_retries) {
    assert_true(commit(1, "a", "a"));
    world_advance(world, 500);
    reject(1);
    contend();
    world_advance(world, 499);
    assert_false(is_sent(2));
    world_advance(world, 1);
    assert_true(is_sent(2));
}

TEST(test_queue_wait_is_bounded) {
    contend();
    assert_false(commit(3, "a", "a"));
    timeout_ms = 100;
    assert_false(commit(4, "a", "a"));
    world_advance(world, 50);
    assert_true(is_sent(4));
    world_silence(world, &clients[1].call, STATUS_OVERLOADED);
    assert_true(is_sent(2));
    world_advance(world, 949);
    assert_false(is_sent(3));
    world_advance(world, 1);
    assert_true(is_sent(3));
}

TEST(test_queue_waiter_is_canceled) {
    contend();
    assert_false(commit(3, "a", "a"));
    gateway_cancel(world->gateway, &clients[2].call);
    assert_int_equal(clients[2].result.status, STATUS_CANCELLED);
    answer(1, SNAPSHOT);
    assert_true(is_sent(3));
}

TEST(test_queue_rejects_a_stale_waiter_early) {
    clients[2].call.is_only_copy = true;
    contend();
    assert_false(commit(3, "a", "a"));
    succeed(1);
    assert_int_equal(world->call_count, 0);
    assert_int_equal(clients[2].result.status, STATUS_ABORTED_RETRY);
    assert_string_equal(clients[2].detail, "key \"a\" was changed after it was read");
    assert_true(commit(2, "a", "a"));
}

TEST(test_queue_sends_a_waiter_whose_reads_are_current) {
    clients[2].call.is_only_copy = clients[3].call.is_only_copy = true;
    contend();
    assert_false(commit(3, "b", "a"));
    answer(1, SNAPSHOT);
    succeed(2);
    assert_true(is_sent(3));
}

// Commit 2 goes stale while it waits. Returns the lookup of its ID at its home shard.
static struct router_call *go_stale(const char *writes, struct shard_id home) {
    assert_true(commit(1, "a", "a"));
    assert_false(commit(2, "a", writes));
    answer(1, SNAPSHOT + 2);
    struct router_call *lookup = world_find(world, COMMAND_TXN_STATUS, home);
    assert_non_null(lookup);
    assert_int_equal(lookup->payload.data[0], 2);
    return lookup;
}

TEST(test_queue_rejects_a_stale_waiter_that_its_home_does_not_know) {
    struct router_call *lookup = go_stale("hb", WORLD_B);
    assert_false(commit(3, "a", "a"));
    world_end(world, lookup,
              &(struct router_result){.status = STATUS_NOT_FOUND,
                                      .certificate.method = COMMAND_METHOD_LEASE});
    assert_int_equal(clients[2].result.status, STATUS_ABORTED_RETRY);
    assert_int_equal(world->call_count, 0);
    assert_true(commit(2, "a", "hb"));
}

TEST(test_queue_sends_a_possible_duplicate_to_the_shard) {
    const struct command_certificate proof = {.method = COMMAND_METHOD_LEASE};
    const struct router_result results[] = {
        {.status = STATUS_OK, .certificate = proof},
        {.status = STATUS_NOT_FOUND, .certificate = proof, .payload = SLICE_LITERAL("\1")},
        {.status = STATUS_NOT_FOUND},
        {.status = STATUS_DEADLINE_EXCEEDED},
    };
    for (size_t i = 0; i < sizeof(results) / sizeof(results[0]); i++) {
        world_end(world, go_stale("a", WORLD_A), &results[i]);
        answer(2, SNAPSHOT + 1);  // it had committed through another gateway
        assert_int_equal(clients[2].result.status, STATUS_OK);
    }
}

TEST(test_queue_lookup_is_canceled) {
    (void)go_stale("a", WORLD_A);
    gateway_cancel(world->gateway, &clients[2].call);
    assert_int_equal(clients[2].result.status, STATUS_CANCELLED);
    assert_int_equal(world->call_count, 0);
    (void)go_stale("a", WORLD_A);  // the gateway stops during this one
}

TEST(test_queue_age_includes_waits_and_retries) {
    struct command_prepare_view prepare;
    const uint64_t arrived_us = env_wall_us(&world->env);
    contend();
    world_advance(world, 30);
    answer(1, SNAPSHOT);
    reject(2);
    world_advance(world, 30);
    assert_true(commit(2, "a", "ah"));
    (void)world_prepare(world, WORLD_B, &prepare);
    assert_int_equal(hlc_wall_us(prepare.begin), arrived_us);
}

static bool copy_queued(void *ctx, const struct gateway_queued *waiter) {
    *(struct gateway_queued *)ctx = *waiter;
    return true;
}

TEST(test_queue_reports_the_key_and_its_holder) {
    struct gateway_queued waiter = {0};
    story = (struct story){.since_ns = world->now_ns};
    clients[2].call.story = &story;
    assert_true(commit(1, "h", "h"));
    assert_false(commit(2, "g", "h"));
    gateway_each_queued(world->gateway, copy_queued, &waiter);
    assert_int_equal(waiter.txn.v[0], 2);
    assert_int_equal(waiter.holder.v[0], 1);
    assert_true(slice_equal(waiter.key, KEY("h")));
    world_advance(world, 30);
    succeed(1);
    assert_int_equal(story.waits.us[COMMAND_WAIT_LOCK], 30000);
    assert_int_equal(story.waits.holder.v[0], 1);
    assert_int_equal(story.longest.shard.v, WORLD_B.v);
}
