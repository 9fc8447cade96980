// SPDX-License-Identifier: Apache-2.0
// Settling an id by a key that is not its first: what another shard knows goes before. Over a
// router whose answers are the test's.
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "tests/unit/txn/gateway/gateway_world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

struct fixture {
    struct world *world;
    struct client client;
};

static struct buf rows;

static int setup(void **state) {
    struct fixture *f = mem_alloc(sizeof(*f));
    mark_reset_all();
    f->world = world_create(2, 2);
    client_init(&f->client);
    buf_init(&rows, 1 << 10);
    *state = f;
    return 0;
}

static int teardown(void **state) {
    struct fixture *f = *state;
    world_destroy(f->world);
    client_deinit(&f->client);
    buf_deinit(&rows);
    mem_free(f);
    return 0;
}

// By a key of B.
static void settle(struct fixture *f) {
    client_settle(f->world, &f->client, 7, KEY("i"));
}

static void answer(struct fixture *f, struct shard_id shard, enum status st, struct slice payload) {
    struct router_call *call = world_find(f->world, COMMAND_TXN_STATUS, shard);
    assert_non_null(call);
    const struct router_result result = {
        .status = st,
        .certificate = {.method = COMMAND_METHOD_LEASE, .shard = shard},
        .payload = payload};
    world_end(f->world, call, &result);
}

static struct slice outcome(enum status st) {
    const struct command_outcome told = {.status = st, .timestamp = {55}, .request_hash = 1};
    struct codec_writer w;
    buf_reset(&rows);
    codec_writer_init(&w, &rows);
    command_outcome_encode(&w, &told);
    return buf_slice(&rows);
}

static struct command_txn_answer told(const struct fixture *f) {
    struct codec_reader r;
    struct command_txn_answer out = {0};
    assert_int_equal(f->client.ended, 1);
    assert_int_equal(f->client.result.status, STATUS_OK);
    codec_reader_init(&r, buf_slice(&f->client.told));
    assert_int_equal(command_txn_answer_decode(&r, &out), STATUS_OK);
    return out;
}

static void test_settle_goes_to_the_shard_when_no_other_knows(void **state) {
    struct fixture *f = *state;
    settle(f);
    assert_null(world_find(f->world, COMMAND_RESOLVE, WORLD_B));
    answer(f, WORLD_B, STATUS_NOT_FOUND, SLICE_EMPTY);
    answer(f, WORLD_A, STATUS_NOT_FOUND, SLICE_EMPTY);
    assert_null(world_find(f->world, COMMAND_RESOLVE, WORLD_B));
    // Settled there by such another key.
    answer(f, WORLD_C, STATUS_OK, outcome(STATUS_CANCELLED));
    assert_ptr_equal(world_find(f->world, COMMAND_RESOLVE, WORLD_B), &f->client.call);
    world_silence(f->world, &f->client.call, STATUS_UNAVAILABLE);
}

// Goal: what committed is never called aborted.
// Regression: a shard that had never seen an id settled it as aborted.
static void test_settle_tells_what_committed_elsewhere(void **state) {
    struct fixture *f = *state;
    settle(f);
    answer(f, WORLD_B, STATUS_NOT_FOUND, SLICE_EMPTY);
    answer(f, WORLD_A, STATUS_NOT_FOUND, SLICE_EMPTY);
    answer(f, WORLD_C, STATUS_OK, outcome(STATUS_OK));
    const struct command_txn_answer known = told(f);
    assert_int_equal(known.state, COMMAND_TXN_COMMITTED);
    assert_true(known.has_outcome);
    assert_int_equal(known.outcome.timestamp.v, 55);
    assert_int_equal(mark_count("gateway.settled_elsewhere"), 1);
    assert_null(world_find(f->world, COMMAND_RESOLVE, WORLD_B));
}

// Regression: the named shard was not asked, so after its split only the named key's half answered.
static void test_settle_asks_the_named_shard_again_after_a_split(void **state) {
    struct fixture *f = *state;
    settle(f);
    answer(f, WORLD_A, STATUS_NOT_FOUND, SLICE_EMPTY);
    answer(f, WORLD_C, STATUS_NOT_FOUND, SLICE_EMPTY);
    answer(f, WORLD_B, STATUS_STALE_SHARD_MAP, SLICE_EMPTY);
    answer(f, WORLD_B, STATUS_NOT_FOUND, SLICE_EMPTY);
    answer(f, WORLD_C, STATUS_OK, outcome(STATUS_OK));
    assert_int_equal(told(f).state, COMMAND_TXN_COMMITTED);
}

static void test_settle_waits_for_what_is_prepared_elsewhere(void **state) {
    struct fixture *f = *state;
    settle(f);
    answer(f, WORLD_B, STATUS_NOT_FOUND, SLICE_EMPTY);
    answer(f, WORLD_A, STATUS_NOT_FOUND, SLICE_LITERAL("\1"));
    answer(f, WORLD_C, STATUS_NOT_FOUND, SLICE_EMPTY);
    const struct command_txn_answer busy = told(f);
    assert_int_equal(busy.state, COMMAND_TXN_BUSY);
    assert_false(busy.has_outcome);
}

static void test_settle_says_nothing_while_a_shard_is_silent(void **state) {
    struct fixture *f = *state;
    settle(f);
    answer(f, WORLD_B, STATUS_NOT_FOUND, SLICE_EMPTY);
    answer(f, WORLD_A, STATUS_NOT_FOUND, SLICE_EMPTY);
    world_silence(f->world, world_find(f->world, COMMAND_TXN_STATUS, WORLD_C),
                  STATUS_DEADLINE_EXCEEDED);
    assert_int_equal(f->client.ended, 1);
    assert_int_equal(f->client.result.status, STATUS_DEADLINE_EXCEEDED);
}

static void test_settle_that_is_cancelled_leaves_nothing(void **state) {
    struct fixture *f = *state;
    settle(f);
    gateway_cancel(f->world->gateway, &f->client.call);
    assert_int_equal(f->client.ended, 1);
    assert_int_equal(f->client.result.status, STATUS_CANCELLED);
    assert_int_equal(f->world->call_count, 0);
}

static void resolve(struct fixture *f, struct shard_id shard, struct command_txn_answer answer) {
    struct router_call *call = world_find(f->world, COMMAND_RESOLVE, shard);
    assert_non_null(call);
    struct codec_writer w = codec_rewrite(&rows);
    command_txn_answer_encode(&w, &answer);
    world_end(f->world, call,
              &(struct router_result){.certificate = {.method = COMMAND_METHOD_LOG, .shard = shard},
                                      .payload = buf_slice(&rows)});
}

static struct command_txn_answer aborted_at(uint64_t ts) {
    return (struct command_txn_answer){.state = COMMAND_TXN_ABORTED,
                                       .has_outcome = true,
                                       .outcome = {STATUS_CANCELLED, .timestamp = {ts}}};
}

// Leaves the second walk waiting for C.
static void settle_with_any_key(struct fixture *f) {
    f->client.call.settles_everywhere = true;
    settle(f);
    answer(f, WORLD_A, STATUS_NOT_FOUND, SLICE_EMPTY);
    answer(f, WORLD_B, STATUS_OK, outcome(STATUS_CANCELLED));
    assert_null(world_find(f->world, COMMAND_RESOLVE, WORLD_A));
    answer(f, WORLD_C, STATUS_NOT_FOUND, SLICE_EMPTY);
    resolve(f, WORLD_A, aborted_at(70));
    resolve(f, WORLD_B, aborted_at(55));
    assert_int_equal(f->client.ended, 0);
}

// Regression: only the shard of the key aborted the id, so the request could still commit.
static void test_settle_with_any_key_aborts_on_every_shard(void **state) {
    struct fixture *f = *state;
    settle_with_any_key(f);
    resolve(f, WORLD_C, aborted_at(60));
    assert_int_equal(told(f).outcome.status, STATUS_CANCELLED);
    assert_int_equal(told(f).outcome.timestamp.v, 70);
}

static void test_settle_finds_a_commit_between_its_walks(void **state) {
    struct fixture *f = *state;
    settle_with_any_key(f);
    resolve(f, WORLD_C,
            (struct command_txn_answer){.state = COMMAND_TXN_COMMITTED,
                                        .has_outcome = true,
                                        .outcome = {STATUS_OK, .timestamp = {58}}});
    assert_int_equal(told(f).state, COMMAND_TXN_COMMITTED);
}

static void test_settle_reports_no_abort_while_a_shard_is_prepared(void **state) {
    struct fixture *f = *state;
    settle_with_any_key(f);
    resolve(f, WORLD_C, (struct command_txn_answer){.state = COMMAND_TXN_BUSY});
    assert_false(told(f).has_outcome);
}

static void test_settle_reports_no_abort_while_a_shard_is_silent(void **state) {
    struct fixture *f = *state;
    settle_with_any_key(f);
    world_silence(f->world, world_find(f->world, COMMAND_RESOLVE, WORLD_C), STATUS_UNKNOWN_OUTCOME);
    assert_int_equal(f->client.result.status, STATUS_UNKNOWN_OUTCOME);
}

static void test_settle_writes_nothing_if_every_shard_has_the_abort(void **state) {
    struct fixture *f = *state;
    f->client.call.settles_everywhere = true;
    settle(f);
    answer(f, WORLD_A, STATUS_OK, outcome(STATUS_CANCELLED));
    answer(f, WORLD_B, STATUS_OK, outcome(STATUS_CANCELLED));
    answer(f, WORLD_C, STATUS_OK, outcome(STATUS_CANCELLED));
    assert_int_equal(told(f).outcome.status, STATUS_CANCELLED);
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_settle_goes_to_the_shard_when_no_other_knows),
        TEST(test_settle_tells_what_committed_elsewhere),
        TEST(test_settle_asks_the_named_shard_again_after_a_split),
        TEST(test_settle_waits_for_what_is_prepared_elsewhere),
        TEST(test_settle_says_nothing_while_a_shard_is_silent),
        TEST(test_settle_that_is_cancelled_leaves_nothing),
        TEST(test_settle_with_any_key_aborts_on_every_shard),
        TEST(test_settle_finds_a_commit_between_its_walks),
        TEST(test_settle_reports_no_abort_while_a_shard_is_prepared),
        TEST(test_settle_reports_no_abort_while_a_shard_is_silent),
        TEST(test_settle_writes_nothing_if_every_shard_has_the_abort),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
