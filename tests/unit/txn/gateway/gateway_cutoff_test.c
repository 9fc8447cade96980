// SPDX-License-Identifier: Apache-2.0
// Completed commits across shards, and raising cutoffs, over a router that the test answers.
#include "txn/gateway/gateway_cutoff.h"

#include "tests/lib/test.h"
#include "tests/unit/txn/gateway/gateway_world.h"
#include "txn/command/command_fence.h"
#include "txn/command/command_id.h"

static struct world *world;
static struct buf request;
static struct buf completed;
static struct router_call call;
static uint32_t ended;
static struct gateway_attempt_result last;
static struct command_outcome outcome;

static int setup(void **state) {
    (void)state;
    world = world_create_queued(4, 2, 4);
    buf_init(&request, 1 << 16);
    buf_init(&completed, 1 << 16);
    ended = 0;
    return 0;
}

static int teardown(void **state) {
    (void)state;
    world_destroy(world);
    buf_deinit(&request);
    buf_deinit(&completed);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static void on_done(struct router_call *self, const struct router_result *result) {
    ended++;
    last = self->kind == COMMAND_COMMIT
               ? gateway_attempt_result(self, result, buf_slice(&request), false)
               : (struct gateway_attempt_result){.result = *result};
    struct codec_reader r;
    codec_reader_init(&r, last.result.payload);
    if (command_outcome_decode(&r, &outcome) != STATUS_OK) {
        outcome = (struct command_outcome){0};
    }
}

static struct router_call *new_call(struct slice key, struct slice key_high) {
    call = (struct router_call){.key = key,
                                .key_high = key_high,
                                .deadline_ns = world->now_ns + 1000000000,
                                .done = on_done};
    return &call;
}

// --- Completed commits ---

static struct command_mutation put(struct slice key) {
    return (struct command_mutation){COMMAND_PUT, key, .value = SLICE_LITERAL("1")};
}

// The request is one put. It has no ID key if that is empty.
static void make_request(struct slice key, struct slice id_key) {
    const struct command_mutation mutation = put(key);
    struct codec_writer w = codec_rewrite(&request);
    command_registration_encode(&w, &(struct command_registration){.key = id_key});
    command_commit_encode(
        &w, &(struct command_commit){{{1}}, .mutation_count = 1, .mutations = &mutation});
}

static void start(void) {
    (void)new_call(SLICE_EMPTY, SLICE_EMPTY);
    call.kind = COMMAND_COMMIT;
    call.payload = buf_slice(&completed);
    assert_int_equal(command_commit_span(call.payload, &call.key, &call.key_high), STATUS_OK);
    gateway_start(world->gateway, &call);
}

static void start_attempt(struct command_attempt attempt) {
    struct codec_writer w = codec_rewrite(&completed);
    assert_int_equal(command_complete(&w, buf_slice(&request), &attempt, NULL), STATUS_OK);
    start();
}

// Writes a document in A and an entry in B, and assumes that they and a key in C are absent.
static void start_insert(void) {
    const struct command_mutation writes[] = {put(KEY("a")), put(KEY("h"))};
    const struct command_condition absent[] = {{COMMAND_ABSENT, .key = KEY("a")},
                                               {COMMAND_ABSENT, .key = KEY("x")},
                                               {COMMAND_ABSENT, .key = KEY("h")}};
    make_request(KEY("a"), SLICE_EMPTY);
    start_attempt(
        (struct command_attempt){&(struct command_commit){.mutation_count = 2, .mutations = writes},
                                 absent, 3, .schema_at = {50}});
}

static void refuse(struct shard_id shard, struct command_txn_answer answer) {
    answer.state = COMMAND_TXN_ABORTED;
    world_answer(world, world_prepare(world, shard, NULL), &answer);
}

// The home has no outcome, and is given none.
static void abort_at_home(void) {
    struct command_resolution resolution;
    (void)world_resolve(world, WORLD_A, &resolution);
    assert_int_equal(resolution.outcome, STATUS_OK);
    assert_int_equal(ended, 0);
    world_resolved(world, WORLD_A, COMMAND_DECIDE_ABORT, COMMAND_TXN_ABORTED, 0);
    assert_int_equal(ended, 1);
}

static void tell_outcome_at_home(struct command_outcome kept) {
    struct command_resolution resolution;
    world_answer(
        world, world_resolve(world, WORLD_A, &resolution),
        &(struct command_txn_answer){COMMAND_TXN_ABORTED, .has_outcome = true, .outcome = kept});
}

TEST(test_each_part_has_the_hash_of_the_request_and_its_own_assumptions) {
    start_insert();
    for (struct shard_id shard = WORLD_A; shard.v <= WORLD_C.v; shard.v++) {
        struct command_prepare_view prepare;
        (void)world_prepare(world, shard, &prepare);
        assert_int_equal(prepare.request_hash, command_commit_name(buf_slice(&request)));
        const struct command_completion completion = command_completion_of(prepare.part);
        assert_int_equal(completion.assumption_count, 1);
        assert_int_equal(completion.schema_at.v, shard.v == WORLD_C.v ? 0 : 50);
    }
}

TEST(test_a_failed_assumption_allows_another_attempt) {
    start_insert();
    refuse(WORLD_B,
           (struct command_txn_answer){.reason = COMMAND_REASON_ASSUMPTION, .key = KEY("h")});
    abort_at_home();
    assert_int_equal(last.end, GATEWAY_ATTEMPT_ASSUMPTION);
    assert_int_equal(last.result.status, STATUS_ABORTED_RETRY);
}

TEST(test_a_refusal_reports_the_cutoff) {
    start_insert();
    refuse(WORLD_B,
           (struct command_txn_answer){.reason = COMMAND_REASON_CUTOFF, .timestamp = {70}});
    abort_at_home();
    assert_int_equal(last.end, GATEWAY_ATTEMPT_CUTOFF);
    assert_int_equal(last.cutoff.v, 70);
}

TEST(test_an_earlier_outcome_wins_over_a_refusal_by_another_shard) {
    start_insert();
    refuse(WORLD_B,
           (struct command_txn_answer){.reason = COMMAND_REASON_CUTOFF, .timestamp = {70}});
    tell_outcome_at_home((struct command_outcome){
        .timestamp = {60}, .request_hash = command_commit_name(buf_slice(&request))});
    assert_int_equal(last.end, GATEWAY_ATTEMPT_FINAL);
    assert_int_equal(last.result.status, STATUS_OK);
    assert_int_equal(outcome.timestamp.v, 60);
}

static enum status retry_after_restore_of(struct slice key) {
    make_request(key, SLICE_EMPTY);
    const uint64_t hash = command_commit_name(buf_slice(&request));
    start_insert();
    world_refused(world, WORLD_B, COMMAND_REASON_ASSUMPTION);
    tell_outcome_at_home((struct command_outcome){
        .timestamp = {60}, .request_hash = hash, .origin = {.keyspace = 9}});
    assert_int_equal(ended, 1);
    return last.result.status;
}

TEST(test_a_restored_outcome_is_compared_with_the_request) {
    assert_int_equal(retry_after_restore_of(SLICE_LITERAL("\0\0\0\11a")), STATUS_OK);
}

TEST(test_a_restored_outcome_of_another_request_refuses_the_id) {
    assert_int_equal(retry_after_restore_of(SLICE_LITERAL("\0\0\0\11b")), STATUS_INVALID_ARGUMENT);
}

TEST(test_the_home_of_the_request_takes_part_in_every_attempt) {
    const struct command_mutation elsewhere = put(KEY("a"));
    make_request(KEY("x"), SLICE_EMPTY);
    start_attempt((struct command_attempt){
        .commit = &(struct command_commit){.mutation_count = 1, .mutations = &elsewhere}});
    struct command_prepare_view prepare;
    assert_true(slice_equal(world_prepare(world, WORLD_C, &prepare)->key, KEY("x")));
    assert_int_equal(prepare.self, 0);
}

TEST(test_the_shard_of_the_id_key_stores_the_code_of_a_rejection) {
    make_request(KEY("a"), KEY("x2345678"));
    struct codec_writer w = codec_rewrite(&completed);
    command_reject(&w, buf_slice(&request), COMMAND_REJECTION_CODE | 3);
    start();
    world_refused(world, WORLD_A, COMMAND_REASON_CONDITION);
    struct command_resolution resolution;
    (void)world_resolve(world, WORLD_C, &resolution);
    assert_int_equal(resolution.outcome, STATUS_CONDITION_FAILED);
    assert_int_equal(resolution.failed_condition, COMMAND_REJECTION_CODE | 3);
    assert_int_equal(resolution.request_hash, command_commit_name(buf_slice(&request)));
}

TEST(test_a_result_without_an_outcome_is_unknown_while_a_copy_may_commit) {
    const struct router_call commit = {.kind = COMMAND_COMMIT};
    struct router_result result = {.status = STATUS_OVERLOADED};
    assert_int_equal(gateway_attempt_result(&commit, &result, SLICE_EMPTY, false).result.status,
                     STATUS_OVERLOADED);
    assert_int_equal(gateway_attempt_result(&commit, &result, SLICE_EMPTY, true).result.status,
                     STATUS_UNKNOWN_OUTCOME);
    result = (struct router_result){STATUS_ABORTED_RETRY, .certificate.method = COMMAND_METHOD_LOG};
    assert_int_equal(gateway_attempt_result(&commit, &result, SLICE_EMPTY, true).result.status,
                     STATUS_UNKNOWN_OUTCOME);
    result.status = STATUS_CONDITION_FAILED;
    assert_int_equal(gateway_attempt_result(&commit, &result, SLICE_EMPTY, true).result.status,
                     STATUS_CONDITION_FAILED);
}

TEST(test_nothing_new_is_sent_at_cluster_version_13) {
    static const uint32_t version = CLUSTER_VERSION_13;
    world->env.cluster_version = &version;
    start_insert();
    assert_int_equal(last.result.status, STATUS_FAILED_PRECONDITION);
    gateway_guard_schema(world->gateway, new_call(KEY("a"), SLICE_EMPTY));
    assert_int_equal(last.result.status, STATUS_FAILED_PRECONDITION);
    assert_int_equal(ended, 2);
    assert_int_equal(world->started, 0);
}

// --- Raising cutoffs ---

static struct hlc_ts now(void) {
    return hlc_peek(&world->hlc, env_wall_us(&world->env));
}

static void raised(struct shard_id shard, struct hlc_ts cutoff, struct hlc_ts applied) {
    struct router_call *sent = world_find(world, COMMAND_RETAIN, shard);
    struct command_fence_order order;
    assert_non_null(sent);
    assert_int_equal(command_fence_order_decode(sent->payload, &order), STATUS_OK);
    assert_int_equal(order.action, COMMAND_FENCE_CUTOFF);
    assert_int_equal(order.at.v, cutoff.v);
    assert_int_equal(sent->epoch, shard_map_by_id(world->map, shard)->epoch);
    world_end(world, sent,
              &(struct router_result){.certificate = {COMMAND_METHOD_LOG, .timestamp = applied}});
}

static void set_range(struct shard_id id, struct slice start, struct slice end) {
    struct shard_descriptor shard = {.id = id,
                                     .start = bytes_copy(start),
                                     .end = bytes_copy(end),
                                     .epoch = 2,
                                     .config_epoch = 1,
                                     .map_version = 2,
                                     .replica_count = 1,
                                     .replicas = {{.node = {1}, .incarnation = 1}}};
    assert_true(shard_map_put(world->map, &shard));
    shard_descriptor_deinit(&shard);
}

TEST(test_a_cutoff_reaches_the_shards_of_its_range_and_the_clock_follows_them) {
    const struct hlc_ts cutoff = gateway_next_cutoff(world->gateway);
    const struct hlc_ts applied = hlc_add_us(now(), 1000);
    gateway_raise_cutoff(world->gateway, new_call(KEY("c"), KEY("p")), cutoff);
    assert_int_equal(world->call_count, 2);
    raised(WORLD_B, cutoff, applied);
    assert_int_equal(ended, 0);
    raised(WORLD_A, cutoff, now());
    assert_int_equal(ended, 1);
    assert_int_equal(last.result.status, STATUS_OK);
    assert_false(hlc_before(now(), applied));
    assert_true(hlc_before(now(), cutoff));
}

TEST(test_a_cutoff_reaches_both_halves_of_a_shard_that_splits_meanwhile) {
    const struct hlc_ts cutoff = gateway_next_cutoff(world->gateway);
    const struct shard_id half = {30};
    gateway_raise_cutoff(world->gateway, new_call(KEY("c"), KEY("p")), cutoff);
    raised(WORLD_A, cutoff, now());
    set_range(WORLD_B, KEY("g"), KEY("k"));
    set_range(half, KEY("k"), KEY("p"));
    world_silence(world, world_find(world, COMMAND_RETAIN, WORLD_B), STATUS_STALE_SHARD_MAP);
    raised(WORLD_B, cutoff, now());
    assert_int_equal(ended, 0);
    raised(half, cutoff, now());
    assert_int_equal(ended, 1);
    assert_int_equal(last.result.status, STATUS_OK);
}

TEST(test_raising_ends_with_a_failed_shard_or_its_caller) {
    gateway_raise_cutoff(world->gateway, new_call(KEY("c"), KEY("x")), now());
    world_silence(world, world_find(world, COMMAND_RETAIN, WORLD_B), STATUS_UNAVAILABLE);
    assert_int_equal(last.result.status, STATUS_UNAVAILABLE);
    gateway_raise_cutoff(world->gateway, new_call(KEY("c"), KEY("x")), now());
    gateway_cancel(world->gateway, &call);
    assert_int_equal(last.result.status, STATUS_CANCELLED);
    assert_int_equal(ended, 2);
    assert_int_equal(world->call_count, 0);
    gateway_raise_cutoff(world->gateway, new_call(KEY("c"), KEY("x")), now());  // ends in teardown
}

TEST(test_a_guarded_shard_is_remembered_for_its_epoch_and_a_minute) {
    gateway_guard_schema(world->gateway, new_call(KEY("a"), SLICE_EMPTY));
    raised(WORLD_A, HLC_ZERO, now());
    gateway_guard_schema(world->gateway, new_call(KEY("b"), SLICE_EMPTY));
    assert_int_equal(ended, 2);
    assert_int_equal(world->started, 1);
    world->now_ns += UINT64_C(60000000000);
    gateway_guard_schema(world->gateway, new_call(KEY("b"), SLICE_EMPTY));
    raised(WORLD_A, HLC_ZERO, now());
    set_range(WORLD_A, KEY(""), KEY("g"));
    gateway_guard_schema(world->gateway, new_call(KEY("b"), SLICE_EMPTY));
    raised(WORLD_A, HLC_ZERO, now());
    assert_int_equal(ended, 4);
}
