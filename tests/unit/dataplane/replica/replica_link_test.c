// SPDX-License-Identifier: Apache-2.0
// Entries wait for a crowded link, take turns at it, and are asked for when a connection broke.
#include "tests/unit/dataplane/replica/replica_cluster.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

enum { SHARDS = 6 };

// The link from node 1 to node 3 is crowded once node 1 has sent this many raft messages.
static uint64_t crowded_from;

static bool is_crowded(void *ctx, struct node_id peer) {
    const struct cluster_node *node = ctx;
    return peer.v == 3 && node->sent[PEER_RAFT] >= crowded_from;
}

static int setup(void **state) {
    struct cluster *cluster = cluster_create(SHARDS, 3);
    cluster_run(cluster, 2000);
    for (uint32_t i = 0; i < SHARDS; i++) {
        const uint32_t leader = cluster_leader(cluster, i);
        if (leader == 1) { continue; }
        assert_int_equal(replica_transfer(cluster_replica(cluster, leader, i), (struct node_id){1}),
                         STATUS_OK);
    }
    cluster_run(cluster, 2000);
    assert_int_equal(cluster_led(cluster, 1), SHARDS);
    *state = cluster;
    return 0;
}

static int teardown(void **state) {
    cluster_destroy(*state);
    return 0;
}

static uint64_t lag(struct cluster *cluster, uint32_t place) {
    const struct replica *leader = cluster_replica(cluster, 1, place);
    return replica_match(leader, (struct node_id){2}) - replica_match(leader, (struct node_id){3});
}

static void put(struct cluster *cluster, uint32_t place) {
    assert_int_equal(cluster_put(cluster, place), STATUS_OK);
    cluster_run(cluster, 10);
}

static void test_link_serves_shards_in_the_order_of_their_waiting(void **state) {
    struct cluster *cluster = *state;
    struct cluster_node *leader = &cluster->nodes[0];
    leader->env.crowded = is_crowded;
    crowded_from = 0;
    put(cluster, 0);  // crowds the link
    for (uint32_t i = 1; i < SHARDS; i++) {
        put(cluster, i);
    }
    cluster_run(cluster, 1000);
    for (uint32_t i = 1; i < SHARDS; i++) {
        put(cluster, 0);  // a busy shard passes none of them
        assert_true(lag(cluster, i) > 0);
        crowded_from = leader->sent[PEER_RAFT] + 1;
        assert_true(replica_table_deadline_ns(leader->table) <= cluster->now_ns);
        cluster_turn(leader);
        cluster_run(cluster, 10);
        assert_int_equal(lag(cluster, i), 0);
        assert_true(lag(cluster, 0) >= i);
    }
    crowded_from = UINT64_MAX;
    cluster_run(cluster, 20);
    assert_int_equal(lag(cluster, 0), 0);
}

static void test_link_that_broke_is_asked_at_once(void **state) {
    struct cluster *cluster = *state;
    cluster->cut = 3;
    put(cluster, 0);
    cluster->cut = 0;
    cluster_run(cluster, 20);
    assert_int_equal(lag(cluster, 0), 1);
    replica_table_on_connected(cluster->nodes[0].table, (struct node_id){3});
    cluster_run(cluster, 20);
    assert_int_equal(lag(cluster, 0), 0);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_link_serves_shards_in_the_order_of_their_waiting,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_link_that_broke_is_asked_at_once, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
