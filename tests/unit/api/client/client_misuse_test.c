// SPDX-License-Identifier: Apache-2.0
// Mistakes that are easy to make in C, and helpers that the conformance suite does not reach.
#include "api/client/lightcone_prefix.h"
#include "api/client/lightcone_time.h"
#include "api/client/lightcone_tuple.h"
#include "api/client/lightcone_txn.h"
#include "api/client/lightcone_warning.h"
#include "tests/unit/api/client/world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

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

// Regression: a body's own commit was applied, and lc_txn_run reported it as aborted.
static void test_a_body_that_misuses_its_transaction_commits_nothing(void **state) {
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

static void count_warning(void *count, const char *text) {
    *(uint32_t *)count += strstr(text, "expires_at looks like a Unix time") != NULL;
}

static void test_a_unix_time_warns_once_per_unit(void **state) {
    struct world *world = *state;
    const uint64_t ms = UINT64_C(1800000000000);
    const uint64_t times[] = {lc_timestamp_from_unix_ms(ms), ms / 1000, ms / 1000, ms,
                              ms * 1000000};
    const uint32_t expected[] = {0, 1, 1, 2, 3};
    uint32_t count = 0;
    struct lc_txn *txn =
        lc_txn_begin(world->client, &(struct lc_txn_options){.keyspace = FAKE_KEYSPACE});
    lc_set_warning_handler(count_warning, &count);
    for (size_t i = 0; i < sizeof(times) / sizeof(times[0]); i++) {
        const struct lc_mutation put =
            lc_mutation_put_until(world_text("k"), SLICE_EMPTY, times[i]);
        assert_int_equal(lc_txn_write(txn, &put, 1), STATUS_OK);
        assert_int_equal(count, expected[i]);
    }
    lc_set_warning_handler(NULL, NULL);
    lc_txn_close(txn);
    assert_int_equal(lc_timestamp_to_unix_ms(times[0]), ms);
}

static void test_a_prefix_call_stays_inside_its_prefix(void **state) {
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

static void test_a_tuple_returns_its_elements(void **state) {
    (void)state;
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
static void test_one_element_can_fill_a_tuple(void **state) {
    (void)state;
    uint8_t text[LC_TUPLE_SIZE_MAX];
    memset(text, 'x', sizeof(text));
    for (size_t size = sizeof(text) - 2; size < sizeof(text); size++) {
        struct lc_tuple tuple = {0};
        lc_tuple_add_string(&tuple, slice_make(text, size));
        assert_int_equal(tuple.status,
                         size + 2 <= LC_TUPLE_SIZE_MAX ? STATUS_OK : STATUS_RESOURCE_EXHAUSTED);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        WORLD_BATCH(test_a_body_that_misuses_its_transaction_commits_nothing),
        WORLD_BATCH(test_a_unix_time_warns_once_per_unit),
        WORLD_BATCH(test_a_prefix_call_stays_inside_its_prefix),
        cmocka_unit_test(test_a_tuple_returns_its_elements),
        cmocka_unit_test(test_one_element_can_fill_a_tuple),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
