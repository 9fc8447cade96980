// SPDX-License-Identifier: Apache-2.0
// Refusals of the caller are final, and certificates and tokens are checked before any connection.
#include "api/client/lightcone_txn.h"
#include "tests/lib/test.h"
#include "tests/unit/api/client/world.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

static const enum status REFUSALS[] = {STATUS_UNAUTHENTICATED, STATUS_PERMISSION_DENIED};

TEST_FIXTURE(world_setup_batch, world_teardown);

TEST(test_client_refused_commit_is_aborted) {
    struct world *world = *state;
    for (size_t i = 0; i < 2; i++) {
        struct lc_reply reply;
        fake_node_fail(world->node, 0, REFUSALS[i], 1);
        assert_int_equal(
            lc_put_wait(world->client, FAKE_KEYSPACE, world_text("a"), world_text("1"), &reply),
            REFUSALS[i]);
        assert_int_equal(reply.result.outcome, LC_ABORTED);
        assert_int_equal(reply.result.attempts, 1);
        lc_reply_free(&reply);
    }
}

TEST_AGAIN(test_client_refused_commit_is_aborted, unary, world_setup_unary, world_teardown);

static enum status put_a(struct lc_txn *txn, void *ctx) {
    (void)ctx;
    return lc_txn_put(txn, world_text("a"), world_text("1"));
}

TEST(test_client_refused_transaction_is_not_repeated) {
    struct world *world = *state;
    const struct lc_txn_options options = {.keyspace = FAKE_KEYSPACE};
    for (size_t i = 0; i < 2; i++) {
        struct lc_reply reply;
        fake_node_fail(world->node, COMMAND_COMMIT, REFUSALS[i], 1);
        assert_int_equal(lc_txn_run(world->client, &options, put_a, NULL, &reply), REFUSALS[i]);
        assert_int_equal(reply.result.outcome, LC_ABORTED);
        assert_int_equal(reply.result.attempts, 1);
        lc_reply_free(&reply);
    }
}

struct ending {
    enum status status;
    enum lc_outcome outcome;
    char message[256];
    atomic_bool done;
};

static void on_done(void *ctx, const struct lc_result *result) {
    struct ending *ending = ctx;
    ending->status = result->status;
    ending->outcome = result->outcome;
    (void)snprintf(ending->message, sizeof(ending->message), "%.*s", (int)result->message.size,
                   result->message.size > 0 ? (const char *)result->message.data : "");
    atomic_store(&ending->done, true);
}

static void pause_a_little(void) {
    (void)nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
}

// Goal: the refusal ends the commit at its first sight, and does not claim that nothing happened.
TEST(test_client_refusal_after_a_lost_answer_is_unknown) {
    struct world *world = *state;
    const struct lc_mutation put = {.kind = LC_PUT, .key = world_text("a")};
    const struct lc_commit commit = {
        .keyspace = FAKE_KEYSPACE, .mutations = &put, .mutation_count = 1};
    struct ending ending = {0};
    fake_node_fail(world->node, 0, STATUS_UNKNOWN_OUTCOME, FAKE_FAILURES_MAX);
    assert_int_equal(lc_commit(world->client, &commit, &(struct lc_call){60000, on_done, &ending}),
                     STATUS_OK);
    while (fake_node_started(world->node) < 2) {
        pause_a_little();
    }
    // A client that tried on would come to a commit that passes.
    fake_node_fail(world->node, 0, STATUS_PERMISSION_DENIED, 3);
    while (!atomic_load(&ending.done)) {
        pause_a_little();
    }
    assert_int_equal(ending.outcome, LC_UNKNOWN);
    assert_int_equal(ending.status, STATUS_UNKNOWN_OUTCOME);
}

TEST_AGAIN(test_client_refusal_after_a_lost_answer_is_unknown, unary, world_setup_unary,
           world_teardown);

// The deadline precedes the first retry, and on a slow machine also the refusal.
static bool is_overloaded(struct lc_client *client, struct ending *out) {
    const struct lc_mutation put = {.kind = LC_PUT, .key = world_text("a")};
    const struct lc_commit commit = {
        .keyspace = FAKE_KEYSPACE, .mutations = &put, .mutation_count = 1};
    atomic_store(&out->done, false);
    assert_int_equal(lc_commit(client, &commit, &(struct lc_call){45, on_done, out}), STATUS_OK);
    WAIT_UNTIL(atomic_load(&out->done));
    return out->status == STATUS_OVERLOADED;
}

// Regression: it was reported as a lost connection, with an unknown outcome.
TEST_WITH(test_client_reports_why_its_stream_was_refused, NULL, NULL) {
    struct fake_node *node = fake_node_create_limited(1);
    const char *address = fake_node_address(node);
    struct lc_client *clients[3];
    for (size_t i = 0; i < 3; i++) {
        clients[i] = world_connect(&address, 1, LC_BATCH);
    }
    (void)world_put(clients[0], "a", "its stream fills the pool");
    (void)world_put(clients[1], "a", "its stream fills the headroom");
    struct ending ending = {0};
    for (int tries = 0; !is_overloaded(clients[2], &ending); tries++) {
        assert_true(tries < 200);
    }
    assert_int_equal(ending.outcome, LC_ABORTED);
    assert_non_null(strstr(ending.message, "too many calls are open"));
    lc_close(clients[0]);
    (void)world_put(clients[2], "a", "1");
    lc_close(clients[1]);
    lc_close(clients[2]);
    fake_node_destroy(node);
}

static enum status connect_with(const struct world *world, const char *certs, const char *token,
                                struct err *err) {
    const char *address = fake_node_address(world->node);
    const struct lc_config config = {.addresses = &address, .address_count = 1};
    struct lc_client *client = NULL;
    const enum status st = lc_connect_tls(&config, certs, token, &client, err);
    lc_close(client);
    return st;
}

TEST(test_client_checks_its_credentials) {
    const struct world *world = *state;
    struct err err = {0};
    assert_int_equal(connect_with(world, "", "lc_1_secret", &err), STATUS_INVALID_ARGUMENT);
    assert_non_null(strstr(err.message, "token requires TLS"));
    assert_int_equal(connect_with(world, "prefer:", "", &err), STATUS_INVALID_ARGUMENT);
    assert_int_equal(connect_with(world, "prefer:no-such-folder", "", &err), STATUS_NOT_FOUND);
    assert_non_null(strstr(err.message, "no-such-folder"));
}

TEST(test_client_takes_the_environment_unless_told) {
    const struct world *world = *state;
    struct err err = {0};
    assert_int_equal(setenv("LIGHTCONE_TOKEN", "lc_1_secret", 1), 0);
    assert_int_equal(connect_with(world, NULL, NULL, &err), STATUS_OK);
    assert_int_equal(setenv("LIGHTCONE_CERTS", "no-such-folder", 1), 0);
    assert_int_equal(connect_with(world, NULL, NULL, &err), STATUS_NOT_FOUND);
    assert_int_equal(connect_with(world, "", NULL, &err), STATUS_OK);
    assert_int_equal(unsetenv("LIGHTCONE_CERTS") | unsetenv("LIGHTCONE_TOKEN"), 0);
}
