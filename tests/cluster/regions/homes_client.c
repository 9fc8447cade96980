// SPDX-License-Identifier: Apache-2.0
// Checks liblightcone on an active-active keyspace in which `k` has the concurrent value "old" from
// eu. It prints its home, waits for a line of input, then resolves and prints the home again.
//
//   homes_client KEYSPACE US_ADDRESS EU_ADDRESS
#include "api/client/lightcone_homes.h"
#include "api/client/lightcone_partial.h"
#include "api/client/lightcone_stream.h"
#include "api/client/lightcone_txn.h"
#include "dataplane/base/assert.h"

#include <stdio.h>
#include <string.h>

static const struct slice key = {(const uint8_t *)"k", 1};

static void expect(enum status actual, enum status expected) {
    ASSERT(actual == expected);
}

static void expect_reply(enum status actual, enum status expected, struct lc_reply *reply) {
    expect(actual, expected);
    lc_reply_free(reply);
}

static void check_row(struct lc_row copy) {
    struct lc_other other;
    const uint32_t count = lc_row_others(&copy, &other, 1);
    ASSERT(count == 1);
    ASSERT(lc_row_expires_at(&copy) == 0);
    ASSERT(slice_equal(copy.value, SLICE_LITERAL("new")));
    ASSERT(slice_equal(other.value, SLICE_LITERAL("old")));
    ASSERT(slice_equal(other.home, SLICE_LITERAL("eu")));
}

static void check_reads(struct lc_client *client, uint32_t keyspace) {
    const struct lc_partial_read read = {.read = {keyspace, &key, .key_count = 1}};
    struct lc_partial_reply *partial = NULL;
    struct lc_reply reply;
    expect(lc_get_wait(client, keyspace, key, &reply), STATUS_OK);
    expect(lc_read_partial(client, &read, &partial, NULL), STATUS_OK);
    check_row(reply.result.rows[0]);
    check_row(*partial->rows[0]);
    lc_reply_free(&reply);
    lc_partial_reply_free(partial);
}

static enum status add_one(struct lc_txn *txn, void *ctx) {
    (void)ctx;
    return lc_txn_add(txn, SLICE_LITERAL("n"), 1);
}

static void check_own_ids(struct lc_client *client, uint32_t keyspace, enum status expected) {
    uint8_t id[LC_TXN_ID_SIZE];
    const struct lc_mutation put = {LC_PUT, .key = SLICE_LITERAL("p")};
    const struct lc_commit commit = {keyspace, id, .mutations = &put, .mutation_count = 1};
    struct lc_txn_options options = {.keyspace = keyspace};
    struct lc_reply reply;
    expect_reply(lc_txn_run(client, &options, add_one, NULL, &reply), STATUS_OK, &reply);
    lc_txn_id_make(id);
    expect_reply(lc_commit_wait(client, &commit, 0, &reply), expected, &reply);
    expect_reply(lc_txn_status_wait(client, keyspace, id, put.key, &reply), expected, &reply);
    expect_reply(lc_txn_settle_wait(client, keyspace, id, put.key, &reply), expected, &reply);
    lc_txn_id_make(id);
    options.txn = id;
    struct lc_txn *txn = lc_txn_begin(client, &options);
    expect_reply(lc_txn_get(txn, key, &reply), expected, &reply);
    lc_txn_close(txn);
    expect_reply(lc_txn_run(client, &options, add_one, NULL, &reply), expected, &reply);
}

static void check_positions(struct lc_client *client, uint32_t keyspace, enum status expected) {
    const uint64_t token = lc_session_token(client);
    const struct lc_read read = {keyspace, &key, 1, .consistency = LC_SESSION};
    struct lc_reply reply;
    struct lc_changes changes;
    struct lc_scan *scan = NULL;
    struct err err = {0};
    expect_reply(lc_read_wait(client, &read, 0, &reply), STATUS_OK, &reply);
    lc_session_raise(client, token);
    expect_reply(lc_read_wait(client, &read, 0, &reply), expected, &reply);
    expect(
        lc_scan_open(client, &(struct lc_scan_options){keyspace, .at_least = token}, &scan, &err),
        expected);
    lc_scan_close(scan);
    struct lc_watch *watch =
        lc_watch_open(client, &(struct lc_watch_options){keyspace, .after = token});
    expect(lc_watch_next(watch, 1, &changes, &err), expected);
    lc_watch_close(watch);
}

static uint32_t resolve(struct lc_client *client, const char *name) {
    uint32_t keyspace = 0;
    expect(lc_keyspace(client, name, &keyspace, &(struct err){0}), STATUS_OK);
    return keyspace;
}

int main(int argc, char **argv) {
    if (argc != 4) { return 2; }
    struct lc_config config = {(const char *const *)argv + 2, 2, .region = "eu"};
    struct lc_client *client = NULL;
    expect(lc_connect(&config, &client, &(struct err){0}), STATUS_OK);
    const uint32_t keyspace = resolve(client, argv[1]);
    const char *home = lc_keyspace_home(client, keyspace);
    ASSERT(strstr(home, "@eu") != NULL);
    check_reads(client, keyspace);
    check_own_ids(client, keyspace, STATUS_INVALID_ARGUMENT);
    check_positions(client, keyspace, STATUS_INVALID_ARGUMENT);
    check_own_ids(client, resolve(client, home), STATUS_OK);
    check_positions(client, keyspace, STATUS_OK);
    lc_close(client);

    config.region = NULL;
    expect(lc_connect(&config, &client, &(struct err){0}), STATUS_OK);
    do {
        (void)puts(lc_keyspace_home(client, resolve(client, argv[1])));
        (void)fflush(stdout);
    } while (getchar() != EOF);
    lc_close(client);
    return 0;
}
