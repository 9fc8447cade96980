// SPDX-License-Identifier: Apache-2.0
// apply_name_test.c - one transaction id, two requests: which are the same, and who notices that
// they are not.
#include "dataplane/base/mark.h"
#include "tests/unit/txn/apply/apply_fixture.h"

// cmocka wants these before it.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static struct fixture f;
static struct buf message;

static int setup(void **state) {
    (void)state;
    mark_reset_all();
    const struct sim_engine_options options = {0};
    fixture_open(&f, sim_engine_create(&options));
    f.next_id = 1000;  // below: those that the tests name
    buf_init(&message, 1 << 20);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    fixture_close(&f);
    engine_close(f.engine);
    buf_deinit(&message);
    return 0;
}

// As the log has it from cluster version 2 on, or before.
static struct apply_result commit(uint64_t id, const struct op *ops, bool named) {
    const struct slice plain = fixture_commit(&f, fixture_id(id), ops);
    if (!named) { return fixture_apply(&f, 1, plain); }
    struct codec_writer w;
    buf_reset(&message);
    codec_writer_init(&w, &message);
    command_named_encode(&w, command_commit_name(plain), plain);
    return fixture_apply(&f, 1, buf_slice(&message));
}

// Goal: a client that keeps its writes in a map repeats them in another order. It is the same
// request.
// Regression: retries were compared by their bytes instead of their operations.
static void test_apply_repeat_in_another_order_gets_the_first_outcome(void **state) {
    (void)state;
    struct apply_result result = commit(1, OPS(PUT("a", "1"), PUT("b", "2"), PUT("c", "3")), true);
    const struct command_outcome first = fixture_outcome(&result);
    assert_int_equal(first.status, STATUS_OK);
    (void)fixture_run(&f, 1, OPS(PUT("a", "later")));
    result = commit(1, OPS(PUT("c", "3"), PUT("a", "1"), PUT("b", "2")), true);
    assert_int_equal(fixture_outcome(&result).timestamp.v, first.timestamp.v);
    assert_int_equal(mark_count("apply.repeat"), 1);
    assert_string_equal(fixture_get(&f, "a"), "later");
    const struct op *others[] = {
        OPS(PUT("a", "1"), PUT("b", "2")),
        OPS(PUT("a", "1"), PUT("b", "2"), PUT("c", "4")),
        OPS(PUT("a", "1"), PUT("b", "2"), PUT("d", "3")),
        OPS(PUT("a", "1"), PUT("b", "2"), DELETE("c")),
        OPS(PUT("a", "2"), PUT("b", "1"), PUT("c", "3")),
    };
    for (uint32_t i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
        assert_int_equal(commit(1, others[i], true).status, STATUS_INVALID_ARGUMENT);
    }
}

// The outcome is of before the cluster had version 2: its bytes name it.
static void test_apply_repeat_across_versions_gets_the_first_outcome(void **state) {
    (void)state;
    struct apply_result result = commit(1, OPS(PUT("b", "2"), PUT("a", "1")), false);
    const struct command_outcome first = fixture_outcome(&result);
    result = commit(1, OPS(PUT("b", "2"), PUT("a", "1")), true);
    assert_int_equal(fixture_outcome(&result).timestamp.v, first.timestamp.v);
    assert_int_equal(commit(1, OPS(PUT("a", "1")), true).status, STATUS_INVALID_ARGUMENT);
}

// Goal: what committed is not called another request by a leader that hears of the version later.
static void test_apply_repeat_by_a_leader_that_lags_gets_the_first_outcome(void **state) {
    (void)state;
    struct apply_result result = commit(1, OPS(PUT("b", "2"), PUT("a", "1")), true);
    const struct command_outcome first = fixture_outcome(&result);
    result = commit(1, OPS(PUT("b", "2"), PUT("a", "1")), false);
    assert_int_equal(result.status, STATUS_OK);
    assert_int_equal(fixture_outcome(&result).timestamp.v, first.timestamp.v);
    assert_int_equal(commit(1, OPS(PUT("b", "2"), PUT("a", "3")), false).status,
                     STATUS_INVALID_ARGUMENT);
}

struct part {
    uint64_t id;
    uint64_t attempt;
    uint32_t self;
    uint64_t request;
    bool known_everywhere;
};

static struct command_txn_answer answer_of(const struct apply_result *result) {
    struct codec_reader r;
    struct command_txn_answer answer;
    assert_int_equal(result->status, STATUS_OK);
    codec_reader_init(&r, result->payload);
    assert_int_equal(command_txn_answer_decode(&r, &answer), STATUS_OK);
    return answer;
}

static struct command_txn_answer prepare(const struct part *part, const struct op *ops) {
    const struct slice anchors[] = {SLICE_LITERAL("\0\0\0\1a"), SLICE_LITERAL("\0\0\0\1z")};
    const struct command_prepare prepare = {.txn = fixture_id(part->id),
                                            .attempt = {part->attempt, 7},
                                            .begin = {1000},
                                            .request_hash = part->request,
                                            .known_everywhere = part->known_everywhere,
                                            .sent_hash = part->request + 100,
                                            .self = part->self,
                                            .participant_count = 2,
                                            .participants = anchors,
                                            .part = fixture_commit(&f, fixture_id(part->id), ops)};
    struct codec_writer w;
    buf_reset(&message);
    codec_writer_init(&w, &message);
    command_prepare_encode(&w, &prepare);
    const struct apply_result result = fixture_apply(&f, 1, buf_slice(&message));
    return answer_of(&result);
}

// The second participant's part of a transaction that wrote "b" here and "a" elsewhere.
static struct hlc_ts committed(const struct part *part) {
    const struct command_txn_answer prepared = prepare(part, OPS(PUT("b", "1")));
    assert_int_equal(prepared.state, COMMAND_TXN_PREPARED);
    const struct command_resolution item = {.txn = fixture_id(part->id),
                                            .attempt = {part->attempt, 7},
                                            .begin = {1000},
                                            .decision = COMMAND_DECIDE_COMMIT,
                                            .commit = prepared.timestamp};
    struct codec_writer w;
    buf_reset(&message);
    codec_writer_init(&w, &message);
    command_resolve_begin(&w, 1);
    command_resolution_encode(&w, &item);
    const struct apply_result result = fixture_apply(&f, 1, buf_slice(&message));
    assert_int_equal(answer_of(&result).state, COMMAND_TXN_COMMITTED);
    return prepared.timestamp;
}

// Goal: a participant that is not the home notices another request under the id, whether it comes
// to this shard alone, begins here or comes here as well. The same request gets its outcome.
// Regression: only the home shard knew which request had committed under an id.
static void test_apply_participant_knows_the_request(void **state) {
    (void)state;
    const struct hlc_ts at = committed(&(struct part){1, 10, 1, 3, true});
    assert_int_equal(commit(1, OPS(PUT("b", "2")), true).status, STATUS_INVALID_ARGUMENT);
    for (uint32_t self = 0; self < 2; self++) {
        const struct command_txn_answer other =
            prepare(&(struct part){1, 20 + self, self, 4, true}, OPS(PUT("b", "2")));
        assert_int_equal(other.state, COMMAND_TXN_ABORTED);
        assert_int_equal(other.reason, COMMAND_REASON_OTHER_REQUEST);
        assert_false(other.has_outcome);
    }
    // A gateway that knows the request by its bytes alone has to see the outcome.
    const struct command_txn_answer lags =
        prepare(&(struct part){1, 25, 0, 4, false}, OPS(PUT("b", "1")));
    assert_int_equal(lags.reason, COMMAND_REASON_OTHER_REQUEST);
    assert_true(lags.has_outcome);
    assert_int_equal(lags.outcome.request_hash, 3);
    const struct command_txn_answer again =
        prepare(&(struct part){1, 30, 0, 3, true}, OPS(PUT("b", "1")));
    assert_true(again.has_outcome);
    assert_int_equal(again.outcome.status, STATUS_OK);
    assert_int_equal(again.outcome.timestamp.v, at.v);
    assert_string_equal(fixture_get(&f, "b"), "1");
}

// Goal: entries of version 1 mean what they meant, so that replicas of two builds decide alike.
static void test_apply_entries_of_version_1_mean_what_they_meant(void **state) {
    (void)state;
    (void)committed(&(struct part){1, 10, 1, 3, false});
    const struct apply_result result = commit(1, OPS(PUT("b", "2")), false);
    assert_int_equal(fixture_outcome(&result).status, STATUS_OK);
    assert_string_equal(fixture_get(&f, "b"), "2");
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_apply_repeat_in_another_order_gets_the_first_outcome),
        TEST(test_apply_repeat_across_versions_gets_the_first_outcome),
        TEST(test_apply_repeat_by_a_leader_that_lags_gets_the_first_outcome),
        TEST(test_apply_participant_knows_the_request),
    };
    const struct CMUnitTest legacy[] = {
        TEST(test_apply_entries_of_version_1_mean_what_they_meant),
    };
    int failed = 0;
    FIXTURE_RUN_BOTH(failed, tests);
    return failed + cmocka_run_group_tests(legacy, NULL, NULL);
}
