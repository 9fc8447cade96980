// SPDX-License-Identifier: Apache-2.0
// Mistakes that are easy to make in C, and helpers that the conformance suite does not reach.
#include "api/client/lightcone_history.h"
#include "api/client/lightcone_partial.h"
#include "api/client/lightcone_prefix.h"
#include "api/client/lightcone_stream.h"
#include "api/client/lightcone_time.h"
#include "api/client/lightcone_tuple.h"
#include "api/client/lightcone_txn.h"
#include "tests/lib/test.h"
#include "tests/unit/api/client/world.h"

#include <stddef.h>
#include <string.h>

static enum status commit_inside(struct lc_txn *txn, void *ctx) {
    (void)ctx;
    struct lc_reply reply;
    (void)!lc_txn_put(txn, world_text("k"), world_text("v"));
    (void)!lc_txn_commit(txn, NULL, 0, &reply);
    lc_reply_free(&reply);
    return STATUS_OK;
}

static enum status ignore_a_failure(struct lc_txn *txn, void *ctx) {
    (void)ctx;
    struct lc_reply reply;
    (void)!lc_txn_put(txn, world_text("k"), world_text("v"));
    (void)!lc_txn_get(txn, SLICE_EMPTY, &reply);
    lc_reply_free(&reply);
    return STATUS_OK;
}

TEST_FIXTURE(world_setup_batch, world_teardown);

// Regression: a body's own commit was applied, and lc_txn_run reported it as aborted.
TEST(test_a_body_that_misuses_its_transaction_commits_nothing) {
    struct world *world = *state;
    const struct lc_txn_options options = {.keyspace = FAKE_KEYSPACE};
    const lc_txn_fn bodies[] = {commit_inside, ignore_a_failure};
    const enum status expected[] = {STATUS_FAILED_PRECONDITION, STATUS_INVALID_ARGUMENT};
    for (size_t i = 0; i < 2; i++) {
        struct lc_reply reply;
        assert_int_equal(lc_txn_run(world->client, &options, bodies[i], NULL, &reply), expected[i]);
        assert_int_equal(reply.result.outcome, LC_ABORTED);
        assert_int_equal(fake_node_applied(world->node), 0);
        lc_reply_free(&reply);
    }
}

static const uint64_t UNIX_MS = UINT64_C(1800000000000);

static void expect_unix_refusal(enum status st, struct err *err) {
    assert_int_equal(st, STATUS_INVALID_ARGUMENT);
    assert_non_null(strstr(err->message, "lc_timestamp_from_unix_ms"));
    *err = (struct err){0};
}

static void expect_unix_reply(enum status st, struct lc_reply *reply) {
    struct err err = {0};
    const struct slice text = reply->result.message;
    expect_unix_refusal(err_set(&err, st, "%.*s", (int)text.size, (const char *)text.data), &err);
    assert_int_equal(reply->result.outcome, LC_ABORTED);
    lc_reply_free(reply);
}

static void never_done(void *ctx, const struct lc_result *result) {
    (void)ctx;
    (void)result;
    fail();
}

// Regression: the time was taken for one in 1970, so `at_least` allowed any stale value.
TEST(test_a_read_refuses_a_unix_time) {
    struct lc_client *client = ((struct world *)*state)->client;
    const uint64_t times[] = {UNIX_MS / 1000, UNIX_MS, UNIX_MS * 1000, UNIX_MS * 1000000};
    const struct slice key = world_text("k");
    struct lc_reply reply;
    struct err err = {0};
    for (size_t i = 0; i < 2 * sizeof(times) / sizeof(times[0]); i++) {
        const enum lc_consistency level = i % 2 == 0 ? LC_AT : LC_SESSION;
        const uint64_t at = level == LC_AT ? times[i / 2] : 0;
        const uint64_t at_least = level == LC_AT ? 0 : times[i / 2];
        const struct lc_read read = {FAKE_KEYSPACE,        .keys = &key, .key_count = 1,
                                     .consistency = level, .at = at,     .at_least = at_least};
        const struct lc_scan_options range = {FAKE_KEYSPACE, .consistency = level, .at = at,
                                              .at_least = at_least};
        struct lc_partial_reply *partial = NULL;
        struct lc_scan *scan = NULL;
        uint64_t count = 0;
        assert_int_equal(lc_read(client, &read, &(struct lc_call){.done = never_done}),
                         STATUS_INVALID_ARGUMENT);
        expect_unix_reply(lc_read_wait(client, &read, 0, &reply), &reply);
        expect_unix_refusal(
            lc_read_partial(client, &(struct lc_partial_read){.read = read}, &partial, &err), &err);
        expect_unix_refusal(lc_scan_open(client, &range, &scan, &err), &err);
        expect_unix_refusal(lc_count(client, &range, &count, NULL, &err), &err);
    }
    const struct lc_history_options history = {FAKE_KEYSPACE, .key = key, .before = UNIX_MS};
    expect_unix_refusal(lc_history(client, &history, NULL, NULL, &err), &err);
    struct lc_changes changes;
    struct lc_watch *watch =
        lc_watch_open(client, &(struct lc_watch_options){FAKE_KEYSPACE, .after = UNIX_MS});
    expect_unix_refusal(lc_watch_next(watch, 0, &changes, &err), &err);
    lc_watch_close(watch);
    assert_int_equal(lc_timestamp_to_unix_ms(lc_timestamp_from_unix_ms(UNIX_MS)), UNIX_MS);
}

static enum status put_one(struct lc_txn *txn, void *ctx) {
    (void)ctx;
    return lc_txn_put(txn, world_text("k"), world_text("v"));
}

TEST(test_a_commit_refuses_a_unix_time) {
    struct world *world = *state;
    const struct lc_mutation put = {.kind = LC_PUT, .key = world_text("k")};
    const struct lc_condition deadline = {
        .kind = LC_COMMIT_BEFORE, .key = put.key, .timestamp = UNIX_MS};
    const struct lc_commit commits[] = {
        {FAKE_KEYSPACE, .mutations = &put, .mutation_count = 1, .snapshot = UNIX_MS},
        {FAKE_KEYSPACE, .mutations = &put, .mutation_count = 1, .conditions = &deadline,
         .condition_count = 1}};
    struct lc_reply reply;
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(
            lc_commit(world->client, &commits[i], &(struct lc_call){.done = never_done}),
            STATUS_INVALID_ARGUMENT);
        expect_unix_reply(lc_commit_wait(world->client, &commits[i], 0, &reply), &reply);
    }
    const struct lc_txn_options past = {.keyspace = FAKE_KEYSPACE, .snapshot = UNIX_MS};
    expect_unix_reply(lc_txn_run(world->client, &past, put_one, NULL, &reply), &reply);
    struct lc_txn *txn =
        lc_txn_begin(world->client, &(struct lc_txn_options){.keyspace = FAKE_KEYSPACE});
    assert_int_equal(put_one(txn, NULL), STATUS_OK);
    expect_unix_reply(lc_txn_commit(txn, &deadline, 1, &reply), &reply);
    lc_txn_close(txn);
    assert_int_equal(fake_node_applied(world->node), 0);
}

TEST(test_a_prefix_call_stays_inside_its_prefix) {
    struct world *world = *state;
    const struct lc_scan_options outside[] = {{FAKE_KEYSPACE, .start = world_text("3")},
                                              {FAKE_KEYSPACE, .end = world_text("z")}};
    struct lc_scan *scan = NULL;
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(
            lc_scan_open_prefix(world->client, world_text("p/"), &outside[i], &scan, NULL),
            STATUS_INVALID_ARGUMENT);
    }
    uint64_t deleted = 0;
    (void)world_put(world->client, "k", "v");
    assert_int_equal(lc_clear_prefix(world->client, FAKE_KEYSPACE, SLICE_EMPTY, &deleted, NULL),
                     STATUS_INVALID_ARGUMENT);
    assert_true(world_claims(world->client, "k", "v"));
}

TEST_WITH(test_a_tuple_returns_its_elements, NULL, NULL) {
    const int64_t numbers[] = {INT64_MIN, -1, 0, INT64_MAX};
    struct lc_tuple tuple = {0};
    struct lc_element element;
    struct slice key;
    for (size_t i = 0; i < 4; i++) {
        lc_tuple_add_integer(&tuple, numbers[i]);
    }
    lc_tuple_add_string(&tuple, world_text("ann"));
    assert_int_equal(lc_tuple_key(&tuple, &key), STATUS_OK);
    for (uint32_t i = 0; i < 4; i++) {
        assert_int_equal(lc_tuple_get(key, i, &element), STATUS_OK);
        assert_int_equal(element.integer, numbers[i]);
    }
    assert_int_equal(lc_tuple_get(key, 4, &element), STATUS_OK);
    assert_string_equal(element.data, "ann");
    assert_int_equal(lc_tuple_get(key, 5, &element), STATUS_NOT_FOUND);
    for (uint32_t i = 0; i < LC_TUPLE_SIZE_MAX; i++) {
        lc_tuple_add_bytes(&tuple, world_text("x"));
    }
    assert_int_equal(lc_tuple_key(&tuple, &key), STATUS_RESOURCE_EXHAUSTED);
}

// Regression: a string could have only half the size of a key.
TEST_WITH(test_one_element_can_fill_a_tuple, NULL, NULL) {
    uint8_t text[LC_TUPLE_SIZE_MAX];
    memset(text, 'x', sizeof(text));
    for (size_t size = sizeof(text) - 2; size < sizeof(text); size++) {
        struct lc_tuple tuple = {0};
        lc_tuple_add_string(&tuple, slice_make(text, size));
        assert_int_equal(tuple.status,
                         size + 2 <= LC_TUPLE_SIZE_MAX ? STATUS_OK : STATUS_RESOURCE_EXHAUSTED);
    }
}
