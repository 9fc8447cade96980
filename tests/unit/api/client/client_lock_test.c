// SPDX-License-Identifier: Apache-2.0
// Locks where a real node cannot be made to misbehave on cue: answers that are lost or late. The
// fake's keys never expire; tests/cluster/data/lock_test.py has those that do.
#include "api/client/lightcone_lock.h"
#include "tests/lib/test.h"
#include "tests/unit/api/client/world.h"

#include <poll.h>
#include <pthread.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

enum { HOUR_MS = 3600000, PATIENCE_MS = 60000 };

static struct lc_lock_options options_of(uint32_t ttl_ms, uint64_t wait_ms) {
    return (struct lc_lock_options){
        .keyspace = FAKE_KEYSPACE, .key = world_text("k"), .ttl_ms = ttl_ms, .wait_ms = wait_ms};
}

static uint64_t version_of_key(struct world *world) {
    struct lc_reply reply;
    assert_int_equal(lc_get_wait(world->client, FAKE_KEYSPACE, world_text("k"), &reply), STATUS_OK);
    const uint64_t version = reply.result.rows[0].version;
    lc_reply_free(&reply);
    return version;
}

static struct lc_client *impatient_client(struct world *world) {
    const char *address = fake_node_address(world->node);
    const struct lc_config config = {.addresses = &address, .address_count = 1, .timeout_ms = 500};
    struct lc_client *client = NULL;
    struct err err = {0};
    for (int i = 0; i < 100 && lc_connect(&config, &client, &err) != STATUS_OK; i++) {}
    assert_non_null(client);
    return client;
}

TEST_FIXTURE(world_setup_batch, world_teardown);

TEST(test_lock_refuses_bad_options) {
    struct world *world = *state;
    struct lc_lock *lock = NULL;
    struct err err = {0};
    char text[LC_LEADER_TEXT_MAX + 2] = "";
    memset(text, 't', sizeof(text) - 1);
    struct lc_lock_options bad[] = {options_of(LC_LOCK_TTL_MS_MIN - 1, 0),
                                    options_of(LC_LOCK_TTL_MS_MAX + 1, 0), options_of(0, 0)};
    bad[2].key = SLICE_EMPTY;
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        assert_int_equal(lc_lock_take(world->client, &bad[i], &lock, &err),
                         STATUS_INVALID_ARGUMENT);
    }
    const struct lc_lock_options good = options_of(HOUR_MS, 0);
    assert_int_equal(lc_campaign(world->client, &good, text, &lock, &err), STATUS_INVALID_ARGUMENT);
    assert_int_equal(fake_node_applied(world->node), 0);

    struct lc_holder holder;
    assert_int_equal(lc_campaign(world->client, &good, text + 1, &lock, &err), STATUS_OK);
    assert_int_equal(lc_leader(world->client, FAKE_KEYSPACE, good.key, &holder, &err), STATUS_OK);
    assert_string_equal(holder.text, text + 1);
    assert_int_equal(lc_lock_release(lock, &err), STATUS_OK);
}

static bool answer_again(void *ctx, const struct lc_holder *holder) {
    struct world *world = ctx;
    fake_node_lose(world->node, 0);
    return !holder->found;
}

// Goal: a take without an answer is repeated under its id. Another id would find the lock busy.
TEST(test_lock_learns_the_token_of_a_take_that_was_unknown) {
    struct world *world = *state;
    struct lc_client *client = impatient_client(world);
    struct lc_lock_options options = options_of(HOUR_MS, LC_WAIT_FOREVER);
    struct lc_lock *lock = NULL;
    options.waiting = answer_again;
    options.ctx = world;
    fake_node_lose(world->node, FAKE_FAILURES_MAX);
    assert_int_equal(lc_lock_take(client, &options, &lock, NULL), STATUS_OK);
    assert_int_equal(fake_node_applied(world->node), 1);
    assert_int_equal(lc_lock_token(lock), version_of_key(world));
    assert_true(world_claims(world->client, "k", lc_lock_owner(lock)));
    (void)lc_lock_release(lock, NULL);
    lc_close(client);
}

TEST(test_lock_gives_back_a_take_that_stays_unknown) {
    struct world *world = *state;
    struct lc_client *client = impatient_client(world);
    const struct lc_lock_options options = options_of(HOUR_MS, 0);
    struct lc_lock *lock = NULL;
    fake_node_lose(world->node, FAKE_FAILURES_MAX);
    assert_int_equal(lc_lock_take(client, &options, &lock, NULL), STATUS_UNKNOWN_OUTCOME);
    assert_null(lock);
    assert_true(world_claims(world->client, "k", NULL));
    lc_close(client);
}

static void *answer_after_a_second(void *ctx) {
    struct world *world = ctx;
    while (fake_node_held(world->node) == 0) {
        (void)poll(NULL, 0, 1);
    }
    (void)poll(NULL, 0, 1100);
    fake_node_hold(world->node, false);
    return NULL;
}

// Goal: a take that is answered after its ttl counts only once a keep has confirmed it.
TEST(test_lock_confirms_a_late_take) {
    struct world *world = *state;
    const struct lc_lock_options options = options_of(1000, PATIENCE_MS);
    struct lc_lock *lock = NULL;
    pthread_t thread;
    fake_node_hold(world->node, true);
    assert_int_equal(pthread_create(&thread, NULL, answer_after_a_second, world), 0);
    assert_int_equal(lc_lock_take(world->client, &options, &lock, NULL), STATUS_OK);
    assert_true(version_of_key(world) > lc_lock_token(lock));
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_int_equal(lc_lock_release(lock, NULL), STATUS_OK);
}

// Goal: keeps that arrive but are not answered do not move the deadline, and a loss is final.
TEST(test_lock_stays_lost) {
    struct world *world = *state;
    const struct lc_lock_options options = options_of(500, PATIENCE_MS);
    struct lc_lock *lock = NULL;
    struct err err = {0};
    assert_int_equal(lc_lock_take(world->client, &options, &lock, &err), STATUS_OK);
    fake_node_lose(world->node, FAKE_FAILURES_MAX);
    struct pollfd lost = {.fd = lc_lock_lost_fd(lock), .events = POLLIN};
    assert_int_equal(poll(&lost, 1, PATIENCE_MS), 1);
    fake_node_lose(world->node, 0);
    (void)poll(NULL, 0, 200);
    assert_true(lc_lock_wait_lost(lock, 0));
    assert_false(lc_lock_held(lock, &err));
    assert_int_equal(err.status, STATUS_DEADLINE_EXCEEDED);
    assert_int_equal(lc_lock_release(lock, &err), STATUS_OK);
    assert_true(world_claims(world->client, "k", NULL));
}
