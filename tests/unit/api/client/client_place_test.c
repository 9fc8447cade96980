// SPDX-License-Identifier: Apache-2.0
// A client that says where it is: what touches shards with several leaders goes to a node near it,
// so that the way to the leaders and back is gone once. Node 1 is in the east and leads what lies
// below "m"; node 2 is in the west, and so is the client.
#include "api/client/lightcone_lock.h"
#include "dataplane/base/assert.h"
#include "dataplane/loop/clock.h"
#include "tests/unit/api/client/world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

static struct fake_node *near;
static const char *addresses[2];

static void open_two(struct world *world, uint32_t second_leader) {
    near = fake_node_create(0, 0);
    addresses[0] = fake_node_address(world->node);
    addresses[1] = fake_node_address(near);
    struct fake_node *nodes[] = {world->node, near};
    for (size_t i = 0; i < 2; i++) {
        fake_node_point_to(nodes[i], addresses[0]);
        fake_node_follower(nodes[i], addresses[1]);
        fake_node_split(nodes[i], second_leader);
    }
}

static struct lc_client *connect_from(const struct world *world, const char *region,
                                      const char *zone) {
    struct lc_client *client = NULL;
    struct err err = {0};
    const struct lc_config config = {.addresses = addresses,
                                     .address_count = 2,
                                     .mode = world->mode,
                                     .region = region,
                                     .zone = zone};
    if (lc_connect(&config, &client, &err) != STATUS_OK) { FATAL("%s", err.message); }
    return client;
}

static void commit_all(struct lc_client *client, const struct lc_mutation *mutations,
                       uint32_t count) {
    const struct lc_commit commit = {
        .keyspace = FAKE_KEYSPACE, .mutations = mutations, .mutation_count = count};
    struct lc_reply reply;
    assert_int_equal(lc_commit_wait(client, &commit, 0, &reply), STATUS_OK);
    lc_reply_free(&reply);
}

static void put_both(struct lc_client *client, const char *first, const char *second) {
    const struct lc_mutation mutations[] = {
        {.kind = LC_PUT, .key = world_text(first), .value = world_text("1")},
        {.kind = LC_PUT, .key = world_text(second), .value = world_text("2")}};
    commit_all(client, mutations, 2);
}

static void read_both(struct lc_client *client, const char *first, const char *second,
                      enum lc_consistency consistency) {
    const struct slice keys[] = {world_text(first), world_text(second)};
    const struct lc_read read = {
        .keyspace = FAKE_KEYSPACE, .keys = keys, .key_count = 2, .consistency = consistency};
    struct lc_reply reply;
    assert_int_equal(lc_read_wait(client, &read, 0, &reply), STATUS_OK);
    lc_reply_free(&reply);
}

// How many requests went to the near node during what `step` does.
static uint32_t near_served(struct lc_client *client, void (*step)(struct lc_client *client)) {
    const uint32_t before = fake_node_started(near);
    step(client);
    return fake_node_started(near) - before;
}

static void put_one(struct lc_client *client) {
    (void)world_put(client, "a", "1");
}
static void put_in_one_shard(struct lc_client *client) {
    put_both(client, "a", "b");
}
static void put_in_two(struct lc_client *client) {
    put_both(client, "a", "z");
}
static void put_in_two_down(struct lc_client *client) {
    put_both(client, "l", "m");
}
static void read_in_one_shard(struct lc_client *client) {
    read_both(client, "b", "a", LC_STRONG);
}
static void read_in_two(struct lc_client *client) {
    read_both(client, "a", "z", LC_STRONG);
}
static void read_any(struct lc_client *client) {
    read_both(client, "a", "b", LC_ANY);
}
static void delete_range(struct lc_client *client) {
    const struct lc_mutation mutation = {
        .kind = LC_DELETE_RANGE, .key = world_text("b"), .value = world_text("x")};
    commit_all(client, &mutation, 1);
}

static void test_place_what_has_several_leaders_goes_near(void **state) {
    struct world *world = *state;
    open_two(world, 2);
    struct lc_client *client = connect_from(world, "west", NULL);
    assert_int_equal(near_served(client, put_one), 0);
    assert_int_equal(near_served(client, put_in_one_shard), 0);
    assert_int_equal(near_served(client, read_in_one_shard), 0);
    assert_int_equal(near_served(client, put_in_two), 1);
    assert_int_equal(near_served(client, put_in_two_down), 1);
    assert_int_equal(near_served(client, read_in_two), 1);
    assert_int_equal(near_served(client, delete_range), 1);
    assert_int_equal(near_served(client, read_any), 1);
    lc_close(client);
    fake_node_destroy(near);
}

// One leader is asked at once, wherever it is: going by way of another would be further.
static void test_place_one_leader_is_asked_at_once(void **state) {
    struct world *world = *state;
    open_two(world, 1);
    struct lc_client *client = connect_from(world, "west", NULL);
    assert_int_equal(near_served(client, put_in_two), 0);
    assert_int_equal(near_served(client, read_in_two), 0);
    lc_close(client);
    fake_node_destroy(near);
}

static void test_place_unknown_or_the_leader_s(void **state) {
    struct world *world = *state;
    open_two(world, 2);
    struct lc_client *nowhere = connect_from(world, NULL, NULL);
    assert_int_equal(near_served(nowhere, put_in_two), 0);
    assert_int_equal(near_served(nowhere, read_any), 0);  // the one named first
    lc_close(nowhere);
    struct lc_client *east = connect_from(world, "east", NULL);
    assert_int_equal(near_served(east, put_in_two), 0);
    assert_int_equal(near_served(east, read_any), 0);
    lc_close(east);
    // In the region, in another zone: still nearer than another region.
    struct lc_client *zone = connect_from(world, "west", "b");
    assert_int_equal(near_served(zone, put_in_two), 1);
    lc_close(zone);
    // No node there: as if nothing had been said.
    struct lc_client *south = connect_from(world, "south", NULL);
    assert_int_equal(near_served(south, put_in_two), 0);
    lc_close(south);
    fake_node_destroy(near);
}

static void test_place_too_long(void **state) {
    struct world *world = *state;
    const char *address = fake_node_address(world->node);
    char name[129] = {0};
    memset(name, 'x', sizeof(name) - 1);
    struct lc_config config = {
        .addresses = &address, .address_count = 1, .mode = world->mode, .zone = name};
    struct lc_client *client = NULL;
    struct err err = {0};
    assert_int_equal(lc_connect(&config, &client, &err), STATUS_INVALID_ARGUMENT);
    assert_string_equal(err.message, "zone: longer than 127 bytes");
    name[127] = 0;
    assert_int_equal(lc_connect(&config, &client, &err), STATUS_OK);
    lc_close(client);
}

// A near node that fails is no obstacle.
static void test_place_a_near_node_that_fails(void **state) {
    struct world *world = *state;
    open_two(world, 2);
    struct lc_client *client = connect_from(world, "west", NULL);
    assert_int_equal(near_served(client, put_in_two), 1);
    fake_node_destroy(near);
    put_in_two(client);
    assert_true(world_claims(client, "z", "2"));
    lc_close(client);
}

// Goal: a leader that has moved is asked where it is now, though somebody still answers at its old
// address.
// Regression: a client kept using a node's old address.
static void test_place_of_a_leader_that_moved(void **state) {
    struct world *world = *state;
    open_two(world, 0);
    struct lc_client *client = connect_from(world, NULL, NULL);
    assert_int_equal(near_served(client, put_one), 0);
    struct fake_node *nodes[] = {world->node, near};
    for (size_t i = 0; i < 2; i++) {
        fake_node_point_to(nodes[i], addresses[1]);
        fake_node_follower(nodes[i], NULL);
    }
    // The client asks for the map every now and then while it is in use.
    const uint64_t until_ns = loop_monotonic_ns() + UINT64_C(20000000000);
    while (near_served(client, put_one) == 0) {
        assert_true(loop_monotonic_ns() < until_ns);
    }
    assert_int_equal(near_served(client, put_one), 1);
    lc_close(client);
    fake_node_destroy(near);
}

// Node 1 holds a read until its deadline, and meanwhile the client learns that node 2 leads.
// Regression: after a renewal timeout, a client avoided the new leader and lost its lock.
static void test_place_a_slow_node_gets_no_retries_and_its_successor_no_blame(void **state) {
    struct world *world = *state;
    open_two(world, 1);
    struct lc_client *client = NULL;
    struct err err = {0};
    const struct lc_config config = {
        .addresses = addresses, .address_count = 2, .timeout_ms = 4000};
    assert_int_equal(lc_connect(&config, &client, &err), STATUS_OK);
    fake_node_split(world->node, 2);
    fake_node_split(near, 2);
    uint32_t id = 0;  // An unknown name makes the client refresh its map after the next request.
    assert_int_equal(lc_keyspace(client, "unknown", &id, &err), STATUS_NOT_FOUND);

    fake_node_hold(world->node, true);
    struct lc_holder holder;
    const enum status st = lc_leader(client, FAKE_KEYSPACE, world_text("x"), &holder, &err);
    fake_node_hold(world->node, false);
    assert_int_equal(st, STATUS_DEADLINE_EXCEEDED);
    struct lc_stats stats;
    lc_stats(client, &stats);
    assert_int_equal(stats.retries, 0);

    (void)world_put(client, "x", "1");
    assert_int_equal(fake_node_applied(near), 1);
    lc_close(client);
    fake_node_destroy(near);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        WORLD_BOTH(test_place_what_has_several_leaders_goes_near),
        WORLD_BOTH(test_place_one_leader_is_asked_at_once),
        WORLD_BOTH(test_place_unknown_or_the_leader_s),
        WORLD_BATCH(test_place_too_long),
        WORLD_BATCH(test_place_a_near_node_that_fails),
        WORLD_BATCH(test_place_of_a_leader_that_moved),
        WORLD_BATCH(test_place_a_slow_node_gets_no_retries_and_its_successor_no_blame),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
