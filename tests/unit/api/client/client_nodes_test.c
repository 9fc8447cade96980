// SPDX-License-Identifier: Apache-2.0
// Which nodes a client uses. It is handed shard maps directly, since it would fetch only
// ten per second.
#include "api/client/client_internal.h"
#include "api/client/epoch.h"
#include "api/client/failover.h"
#include "api/client/stale.h"
#include "api/proto/lightcone.pb-c.h"
#include "api/rpc/setup.h"
#include "dataplane/base/system_time.h"
#include "tests/lib/test.h"
#include "tests/unit/api/client/world.h"

#include <poll.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

// Spells the fake node's address with `zeros` leading zeros in its port.
static void list_alias(const struct world *world, uint32_t zeros) {
    const char *port = strrchr(fake_node_address(world->node), ':') + 1;
    char address[LC_ADDRESS_SIZE];
    (void)snprintf(address, sizeof(address), "127.0.0.1:%0*d%s", (int)zeros, 0, port);
    Lightcone__V1__Node node = LIGHTCONE__V1__NODE__INIT;
    node.id = zeros;
    node.rpc_address = address;
    Lightcone__V1__MapGetResponse map = LIGHTCONE__V1__MAP_GET_RESPONSE__INIT;
    map.nodes = (Lightcone__V1__Node *[]){&node};
    map.n_nodes = 1;
    uint8_t packed[2 * LC_ADDRESS_SIZE];
    const size_t size = lightcone__v1__map_get_response__pack(&map, packed);
    (void)pthread_mutex_lock(&world->client->mu);
    const enum status st = lc__map_take(world->client, slice_make(packed, size));
    (void)pthread_mutex_unlock(&world->client->mu);
    assert_int_equal(st, STATUS_OK);
}

TEST_FIXTURE(world_setup_batch, world_teardown);

// Regression: after 80 addresses, a client ignored all new nodes.
TEST(test_a_new_address_replaces_one_that_left_the_map) {
    struct world *world = *state;
    for (uint32_t zeros = 1; zeros <= 2 * LC_NODES_MAX; zeros++) {
        list_alias(world, zeros);
    }
    struct fake_node *successor = fake_node_create(0, 0);
    fake_node_point_to(world->node, fake_node_address(successor));
    fake_node_fail(world->node, 0, STATUS_NOT_LEADER, FAKE_FAILURES_MAX);
    (void)world_put(world->client, "k", "v");
    assert_int_equal(fake_node_applied(successor), 1);
    assert_string_equal(world->client->nodes[0]->address, fake_node_address(world->node));
    fake_node_destroy(successor);
}

TEST_AGAIN(test_a_new_address_replaces_one_that_left_the_map, unary, world_setup_unary,
           world_teardown);

static struct lc_node *node_for(struct lc_client *client, uint32_t keyspace) {
    (void)pthread_mutex_lock(&client->mu);
    struct lc_node *node = lc__standby_for(client->nodes[0], keyspace);
    (void)pthread_mutex_unlock(&client->mu);
    return node;
}

TEST_WITH(test_a_timeout_moves_only_its_own_keyspace, world_setup_unary, world_teardown) {
    struct world *world = *state;
    struct lc_client *client = world->client;
    list_alias(world, 2);
    for (uint32_t keyspace = 1; keyspace <= 2 * LC_STALLS_MAX; keyspace++) {
        assert_ptr_equal(node_for(client, keyspace), client->nodes[0]);
        lc__standby_timed_out(client->nodes[0], keyspace);
        assert_ptr_equal(node_for(client, keyspace), client->nodes[1]);
    }
    lc__standby_timed_out(client->nodes[1], 2 * LC_STALLS_MAX);
    assert_ptr_equal(node_for(client, 2 * LC_STALLS_MAX), client->nodes[0]);
}

static enum status take_map_of(struct lc_client *client, uint8_t cluster) {
    const uint8_t message[] = {5 << 3 | 2, LC_CLUSTER_ID_SIZE, [1 + LC_CLUSTER_ID_SIZE] = cluster};
    (void)pthread_mutex_lock(&client->mu);
    const enum status st = lc__map_take(client, slice_make(message, sizeof(message)));
    (void)pthread_mutex_unlock(&client->mu);
    return st;
}

// The connection stays the same, as behind a proxy, so only the calls' metadata can help.
TEST(test_a_client_keeps_to_its_first_cluster) {
    struct world *world = *state;
    assert_int_equal(take_map_of(world->client, 1), STATUS_OK);
    assert_int_equal(take_map_of(world->client, 2), STATUS_WRONG_CLUSTER);
    rpc_cluster_set(fake_node_server(world->node), (uint8_t[RPC_CLUSTER_ID_SIZE]){2}, 1);
    const struct lc_mutation put = {LC_PUT, .key = world_text("k")};
    const struct lc_commit commit = {FAKE_KEYSPACE, .mutations = &put, .mutation_count = 1};
    struct lc_reply reply;
    assert_int_not_equal(lc_commit_wait(world->client, &commit, 300, &reply), STATUS_OK);
    assert_int_equal(fake_node_applied(world->node), 0);
    lc_reply_free(&reply);
}

TEST_AGAIN(test_a_client_keeps_to_its_first_cluster, unary, world_setup_unary, world_teardown);

static void set_epochs(const struct world *world, uint64_t first, uint64_t second) {
    rpc_epochs_set(fake_node_server(world->node),
                   &(struct catalog_epoch_list){.count = 2, .items = {first, second}});
}

TEST(test_an_epoch_is_checked_against_the_history) {
    struct world *world = *state;
    struct err err;
    const uint64_t later = UINT64_C(1) << CATALOG_EPOCH_RANDOM_BITS;  // by a millisecond
    assert_int_equal(lc_client_check_epoch(world->client, later, &err), STATUS_UNAVAILABLE);
    set_epochs(world, 10, 20);
    (void)world_put(world->client, "k", "v");
    assert_int_equal(lc_client_epoch(world->client), 20);
    assert_int_equal(lc_client_check_epoch(world->client, 0, &err), STATUS_OK);
    assert_int_equal(lc_client_check_epoch(world->client, 10, &err), STATUS_OK);
    assert_int_equal(lc_client_check_epoch(world->client, 15, &err), STATUS_WRONG_CLUSTER);
    assert_non_null(strstr(err.message, "reset"));
    assert_int_equal(lc_client_check_epoch(world->client, 25, &err), STATUS_WRONG_CLUSTER);
    assert_int_equal(lc_client_check_epoch(world->client, later, &err), STATUS_UNAVAILABLE);
    // The client's own epoch is undone. Checking an older one must not carry it across the reset.
    set_epochs(world, 10, 30);
    assert_int_equal(lc_client_check_epoch(world->client, 10, &err), STATUS_OK);
    assert_int_equal(lc_client_epoch(world->client), 20);
    assert_int_equal(lc_client_check_epoch(world->client, 20, &err), STATUS_WRONG_CLUSTER);
}

TEST_AGAIN(test_an_epoch_is_checked_against_the_history, unary, world_setup_unary, world_teardown);

TEST(test_a_node_serves_an_unknown_epoch_that_began_while_it_ran) {
    struct world *world = *state;
    const uint64_t ms = UINT64_C(1) << CATALOG_EPOCH_RANDOM_BITS;
    const uint64_t started = system_time_ns(CLOCK_REALTIME) / 1000000 * ms;
    set_epochs(world, 10, 20);
    (void)poll(NULL, 0, 1100);
    assert_int_equal(lc_client_check_epoch(world->client, started + 1100 * ms, NULL), STATUS_OK);
    assert_int_equal(lc_client_check_epoch(world->client, started - 600000 * ms, NULL),
                     STATUS_UNAVAILABLE);
    assert_int_equal(lc_client_check_epoch(world->client, started + 600000 * ms, NULL),
                     STATUS_UNAVAILABLE);
}

static bool comes_to_write_to(struct lc_client *client, const struct fake_node *node) {
    const uint32_t applied = fake_node_applied(node);
    for (uint32_t tries = 0; tries < 200 && fake_node_applied(node) == applied; tries++) {
        (void)poll(NULL, 0, 50);
        (void)world_put(client, "k", "v");
    }
    return fake_node_applied(node) > applied;
}

TEST_WITH(test_the_first_address_is_used_only_while_it_serves, world_setup_unary, world_teardown) {
    struct world *world = *state;
    struct fake_node *second = fake_node_create(0, 0);
    rpc_health_set(fake_node_server(second), "", true);
    const char *addresses[] = {fake_node_address(world->node), fake_node_address(second)};
    const struct lc_config config = {addresses, 2, world->mode, .via_gateway = true};
    struct lc_client *client = NULL;
    assert_int_equal(lc_connect(&config, &client, NULL), STATUS_OK);
    assert_true(comes_to_write_to(client, second));
    rpc_health_set(fake_node_server(world->node), "", true);
    assert_true(comes_to_write_to(client, world->node));
    lc_close(client);
    fake_node_destroy(second);
}

static void count_down(void *left, const struct lc_result *result) {
    (void)result;
    atomic_fetch_sub((atomic_uint *)left, 1);
}

// Returns the number of Batch messages that a burst of large commits takes.
static uint64_t send_burst(struct lc_client *client, uint32_t count) {
    static const uint8_t value[LC_MESSAGE_SIZE_SOFT_MAX];
    const struct lc_mutation put = {LC_PUT, .key = world_text("k"),
                                    .value = slice_make(value, sizeof(value))};
    const struct lc_commit commit = {FAKE_KEYSPACE, .mutations = &put, .mutation_count = 1};
    struct lc_stats before;
    struct lc_stats after;
    atomic_uint left = count;
    lc_stats(client, &before);
    for (uint32_t i = 0; i < count; i++) {
        const struct lc_call call = {.done = count_down, .ctx = &left};
        assert_int_equal(lc_commit(client, &commit, &call), STATUS_OK);
    }
    do {
        (void)poll(NULL, 0, 50);
    } while (left > 0);
    lc_stats(client, &after);
    return after.messages - before.messages;
}

// Regression: the limit for narrow links also applied to fast ones, at a cost in CPU time.
TEST(test_messages_grow_on_a_fast_link) {
    enum { COUNT = 32, BURSTS_MAX = 200 };
    struct world *world = *state;
    assert_int_equal(send_burst(world->client, COUNT), COUNT);
    for (uint32_t bursts = 0; send_burst(world->client, COUNT) == COUNT; bursts++) {
        assert_true(bursts < BURSTS_MAX);
    }
}

TEST(test_old_keyspace_names_are_fetched_again) {
    struct lc_client *client = ((struct world *)*state)->client;
    uint32_t id = 0;
    assert_string_equal(client->keyspaces[0].name, "test");
    client->keyspaces[0].id = FAKE_KEYSPACE + 1;  // as before a rename
    client->keyspaces_at_ns -= UINT64_C(11000000000);
    client->map_at_ns = client->keyspaces_at_ns;
    WAIT_UNTIL(lc_keyspace(client, "test", &id, NULL) == STATUS_OK && id == FAKE_KEYSPACE);
    assert_int_equal(lc_keyspace(client, "test", &id, NULL), STATUS_OK);
    assert_int_equal(id, FAKE_KEYSPACE);
}

TEST_WITH(test_keyspace_names_outlast_an_outage, NULL, NULL) {
    struct fake_node *node = fake_node_create(0, 0);
    struct lc_client *client =
        world_connect((const char *[]){fake_node_address(node)}, 1, LC_BATCH);
    lc__stale_note_failure(client, STATUS_NOT_FOUND);  // as for an unknown topic
    fake_node_destroy(node);
    for (uint32_t i = 0; i < 2; i++) {
        uint32_t id = 0;
        assert_int_equal(lc_keyspace(client, "test", &id, NULL), STATUS_OK);
        assert_int_equal(id, FAKE_KEYSPACE);
        (void)pthread_mutex_lock(&client->mu);
        client->map_at_ns = client->keyspaces_at_ns = 0;
        (void)pthread_mutex_unlock(&client->mu);
    }
    lc_close(client);
}
