// SPDX-License-Identifier: Apache-2.0
// Scans and transactions on shared streams. client_txn_test.c also runs its cases on them.
#include "api/client/lightcone_txn.h"
#include "tests/lib/test.h"
#include "tests/unit/api/client/world.h"

#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

static struct rpc_stats stats_of(struct world *world) {
    struct rpc_stats stats;
    rpc_stats(fake_node_server(world->node), &stats);
    return stats;
}

static uint64_t messages_of(struct lc_client *client) {
    struct lc_stats stats;
    lc_stats(client, &stats);
    return stats.messages;
}

// Begins a transaction that holds the key.
static struct lc_txn *hold(struct lc_client *client, const char *name) {
    const struct lc_txn_options options = {.keyspace = FAKE_KEYSPACE, .timeout_ms = 600000};
    const struct slice key = world_text(name);
    struct lc_txn *txn = lc_txn_begin(client, &options);
    struct lc_reply reply;
    assert_int_equal(lc_txn_read(txn, &(struct lc_txn_read){&key, 1, true}, &reply), STATUS_OK);
    lc_reply_free(&reply);
    return txn;
}

static void put_and_commit(struct lc_txn *txn, const char *key, const char *value) {
    struct lc_reply reply;
    assert_int_equal(lc_txn_put(txn, world_text(key), world_text(value)), STATUS_OK);
    assert_int_equal(lc_txn_commit(txn, NULL, 0, &reply), STATUS_OK);
    lc_reply_free(&reply);
    lc_txn_close(txn);
}

static const char *large_value(void) {
    static char value[600 << 10];
    for (size_t i = 0; i + 1 < sizeof(value); i++) {
        value[i] = (char)('a' + i % 23);
    }
    return value;
}

static struct lc_scan *open_scan(struct world *world, uint32_t limit, bool reverse) {
    const struct lc_scan_options options = {
        .keyspace = FAKE_KEYSPACE, .limit = limit, .reverse = reverse};
    struct lc_scan *scan = NULL;
    assert_int_equal(lc_scan_open(world->client, &options, &scan, NULL), STATUS_OK);
    return scan;
}

// Each letter is a key. A period is the end, which closes the scan.
static void expect_keys(struct lc_scan *scan, const char *keys) {
    for (; *keys != '\0'; keys++) {
        const struct lc_row *row = NULL;
        assert_int_equal(lc_scan_next(scan, &row, NULL), STATUS_OK);
        assert_int_equal(row != NULL ? row->key.data[0] : '.', *keys);
    }
    if (keys[-1] == '.') { lc_scan_close(scan); }
}

TEST_FIXTURE(world_setup_shared, world_teardown);

TEST(test_the_environment_chooses_when_to_share) {
    struct world *world = *state;
    const char *address = fake_node_address(world->node);
    put_and_commit(hold(world->client, "a"), "a", "1");
    assert_int_equal(messages_of(world->client), 2);

    assert_int_equal(setenv("LIGHTCONE_BATCH", "never", 1), 0);
    struct lc_client *never = world_connect(&address, 1, LC_BATCH);
    assert_int_equal(unsetenv("LIGHTCONE_BATCH"), 0);
    struct lc_client *automatic = world_connect(&address, 1, LC_BATCH);
    uint32_t calls = 0;
    for (; messages_of(automatic) == 0 && calls < 2000; calls++) {
        put_and_commit(hold(never, "a"), "a", "1");
        put_and_commit(hold(automatic, "a"), "a", "1");
    }
    assert_in_range(calls, 32, 1999);
    assert_int_equal(messages_of(never), 0);
    lc_close(automatic);
    lc_close(never);

    const struct lc_config config = {.addresses = &address, .address_count = 1};
    struct err err = {0};
    assert_int_equal(setenv("LIGHTCONE_BATCH", "no", 1), 0);
    assert_int_equal(lc_connect(&config, &never, &err), STATUS_INVALID_ARGUMENT);
    assert_non_null(strstr(err.message, "LIGHTCONE_BATCH"));
}

// The other transaction keeps the stream open.
TEST(test_closing_a_transaction_releases_its_locks) {
    struct world *world = *state;
    struct lc_txn *other = hold(world->client, "a");
    lc_txn_close(hold(world->client, "b"));
    for (int i = 0; i < 1000 && fake_node_keys_held(world->node) > 1; i++) {
        expect_keys(open_scan(world, 1, false), ".");
    }
    const uint32_t held = fake_node_keys_held(world->node);
    put_and_commit(other, "a", "1");
    assert_int_equal(held, 1);
}

TEST(test_full_and_idle_streams_end_without_errors) {
    struct world *world = *state;
    struct lc_txn *open = hold(world->client, "a");
    const uint64_t before = stats_of(world).calls;
    put_and_commit(hold(world->client, "b"), "b", large_value());
    const uint64_t full = stats_of(world).calls;
    put_and_commit(hold(world->client, "c"), "c", "1");
    put_and_commit(open, "a", "1");
    assert_int_equal(stats_of(world).calls - full, full - before + 1);
    WAIT_UNTIL(stats_of(world).in_flight == 0);
    assert_int_equal(stats_of(world).cancelled, 0);
}

TEST(test_only_an_oversized_transaction_fails) {
    static uint8_t huge[18 << 20];
    struct world *world = *state;
    struct lc_reply reply;
    struct lc_txn *other = hold(world->client, "a");
    struct lc_txn *txn = hold(world->client, "b");
    assert_int_equal(lc_txn_put(txn, world_text("b"), slice_make(huge, sizeof(huge))),
                     STATUS_INVALID_ARGUMENT);
    assert_int_equal(lc_txn_put(other, world_text("a"), world_text("1")), STATUS_OK);
    assert_int_equal(lc_txn_commit(other, NULL, 0, &reply), STATUS_OK);
    assert_int_equal(reply.result.outcome, LC_COMMITTED);
    lc_reply_free(&reply);
    lc_txn_close(txn);
    lc_txn_close(other);
}

TEST(test_large_replies_are_joined) {
    struct world *world = *state;
    struct lc_reply reply;
    (void)world_put(world->client, "a", large_value());
    struct lc_txn *txn = hold(world->client, "b");
    const enum status st = lc_txn_get(txn, world_text("a"), &reply);
    lc_txn_close(txn);
    assert_int_equal(st, STATUS_OK);
    assert_true(slice_equal(reply.result.rows[0].value, world_text(large_value())));
    lc_reply_free(&reply);
    assert_true(world_claims(world->client, "a", large_value()));
    expect_keys(open_scan(world, 5, false), "a.");
}

TEST(test_a_scan_continues_after_its_first_page) {
    struct world *world = *state;
    for (char key[] = "a"; key[0] <= 'f'; key[0]++) {
        (void)world_put(world->client, key, "1");
    }
    const uint64_t before = messages_of(world->client);
    expect_keys(open_scan(world, 2, false), "ab.");
    assert_int_equal(messages_of(world->client), before + 1);
    lc_scan_close(open_scan(world, 2, false));
    fake_node_border(world->node, 2);
    fake_node_fail(world->node, COMMAND_SCAN, STATUS_UNAVAILABLE, 2);
    expect_keys(open_scan(world, 9, false), "abcdef.");
    expect_keys(open_scan(world, 5, true), "fedcb.");

    // The limit holds even if the row at which the scan resumes is gone.
    struct lc_scan *scan = open_scan(world, 3, false);
    struct lc_reply reply;
    expect_keys(scan, "ab");
    assert_int_equal(lc_delete_wait(world->client, FAKE_KEYSPACE, world_text("b"), &reply),
                     STATUS_OK);
    lc_reply_free(&reply);
    expect_keys(scan, "c.");
}
