// SPDX-License-Identifier: Apache-2.0
// Nodes that restart or fail while the catalog and the shards disagree.
#include "dataplane/base/mark.h"
#include "tests/lib/test.h"
#include "tests/sim/survivors.h"

enum { NEW_HALF = RIGHT + 1, UNREGISTERED = 9 };

static struct replica_table *table_of(uint32_t node) {
    return node_core_table(fleet->nodes[node].core);
}

static void restart(uint32_t node) {
    fleet_stop(fleet, node);
    fleet_start(fleet, node);
}

// --- Catalog gossip ---

static struct env network;
static uint32_t gossip_to[UNREGISTERED + 1];
static uint32_t settled_claims;

static void send_observed(void *ctx, struct node_id peer, enum peer_message_type type,
                          struct slice body) {
    if (type == PEER_CATALOG) {
        struct codec_reader r;
        codec_reader_init(&r, body);
        (void)codec_get_varint(&r);
        settled_claims += codec_get_u8(&r);
        gossip_to[peer.v]++;
    }
    if (peer.v != UNREGISTERED) { network.send(ctx, peer, type, body); }
}

static void restart_observed(uint32_t node) {
    network = fleet->nodes[node].env;
    fleet->nodes[node].env.send = send_observed;
    restart(node);
    settled_claims = 0;
    memset(gossip_to, 0, sizeof(gossip_to));
    fleet_run(fleet, SECOND);
    assert_true(gossip_to[2] > 0);
}

static void add_founder(struct node_core_config *config) {
    config->members[config->member_count++].v = UNREGISTERED;
}

TEST_FIXTURE(NULL, teardown);

// Regression: a node that registered before the founders asked nobody for the catalog.
TEST(test_a_node_asks_founders_that_have_not_registered) {
    begin();
    fleet->configure = add_founder;
    restart_observed(7);
    gossip_to[UNREGISTERED] = 0;
    fleet_run(fleet, SECOND);
    assert_true(gossip_to[UNREGISTERED] > 0);
}

// Regression: restarted members took what they had flushed for the newest catalog.
TEST(test_a_member_vouches_for_its_catalog_after_catching_up) {
    begin();
    fleet->nodes[3].side = 1;
    restart_observed(3);
    assert_int_equal(settled_claims, 0);
    fleet->nodes[3].side = 0;
    AWAIT(settled_claims > 0)
}

// Regression: a former founder told a peer that its empty catalog was current.
TEST(test_a_node_without_a_catalog_replica_never_vouches) {
    begin();
    restart_observed(7);
    assert_int_equal(settled_claims, 0);
}

// --- Elections ---

static bool has_role(uint32_t node, enum raft_role role) {
    struct replica_frontiers frontiers;
    replica_frontiers(fleet_replica(fleet, node, LEFT), &frontiers);
    return frontiers.role == role;
}

// Regression: a node won an election that it had begun before its disk became unhealthy.
TEST(test_an_unhealthy_disk_ends_a_campaign) {
    begin();
    OK(replica_transfer(fleet_replica(fleet, 4, LEFT), (struct node_id){5}));
    AWAIT(has_role(5, RAFT_CANDIDATE))
    replica_table_resign(table_of(5), true);
    for (uint32_t step = 0; step < 10; step++) {
        fleet_run(fleet, FLEET_STEP_MS);
        assert_false(has_role(5, RAFT_LEADER));
    }
}

// Regression: a leader that could still send kept its idle shards from electing another.
TEST(test_an_idle_leader_that_receives_nothing_is_replaced) {
    begin();
    fleet->nodes[4].broken_links = UINT32_MAX;
    AWAIT(has_role(1, RAFT_LEADER) || has_role(5, RAFT_LEADER))
}

// --- Moves ---

// Regression: a replica that opened in place of a removed one had no range.
TEST(test_a_replica_that_replaces_a_removed_one_has_its_range) {
    begin();
    const uint64_t removed = replica_incarnation(fleet_replica(fleet, 5, LEFT));
    stop_node(5);
    place(0, (uint32_t[]){1, 4, 6}, 0);
    start_move(0, (uint32_t[]){1, 4, 5}, 0);
    fleet_run(fleet, SECOND / 2);
    fleet_start(fleet, 5);
    AWAIT(holder(2, 0)->target_count == 0)
    assert_true(replica_incarnation(fleet_replica(fleet, 5, LEFT)) > removed);
    lead(LEFT, 5);
    expect_values((uint64_t[]){1, 1, 1, 1});
}

// --- Splits ---

// Regression: a left half that opened only to be removed skipped its SPLIT, so the right half lost
// its state.
TEST(test_a_split_is_replayed_before_a_removal) {
    begin();
    fleet->nodes[5].flushes = false;
    split(1);
    restart(5);
    const struct shard_descriptor *left = holder(2, 0);
    if (fleet_replica(fleet, 5, LEFT) == NULL) {
        OK(replica_table_open_as(table_of(5), left,
                                 shard_descriptor_replica(left, (struct node_id){5})->incarnation,
                                 false));
    }
    assert_null(fleet_replica(fleet, 5, NEW_HALF));
    assert_int_not_equal(replica_table_remove(table_of(5), left->id), STATUS_OK);
    assert_non_null(fleet_replica(fleet, 5, NEW_HALF));
    assert_int_equal(replica_health(fleet_replica(fleet, 5, NEW_HALF)), RAFT_WHOLE);
}

// Regression: a left half opened without members before the catalog showed it, and never
// campaigned. A node starts without a catalog if its stored copy is damaged.
TEST(test_a_left_half_waits_for_its_members) {
    fleet = fleet_create(1);
    set(1, CATALOG_KEY_CATALOG_VOTERS_MAX, 1);
    assert_int_equal(fleet_join(fleet, 1), 2);
    assert_int_equal(fleet_join(fleet, 1), 3);
    fleet_run(fleet, SECOND);
    struct buf old_catalog;
    buf_init(&old_catalog, 1 << 16);
    struct codec_writer w = codec_rewrite(&old_catalog);
    catalog_encode_delta(fleet_catalog(fleet, 1), 0, &w);
    OK(fleet_keyspace(fleet, "some", 2));
    fleet_run(fleet, 3 * SECOND);
    split(1);
    fleet_run(fleet, SECOND);
    mark_reset_all();
    fleet->nodes[3].side = 1;
    fleet_stop(fleet, 3);
    fleet_damage_stored_catalog(fleet, 3);
    fleet_start(fleet, 3);
    OK(catalog_apply_delta(fleet_catalog(fleet, 3), buf_slice(&old_catalog)));
    buf_deinit(&old_catalog);
    fleet_run(fleet, SECOND);
    fleet->nodes[3].side = 0;
    assert_true(mark_count("node.opens_unreported") > 0);
    AWAIT(fleet_replica(fleet, 3, LEFT) != NULL)
    assert_int_equal(replica_members(fleet_replica(fleet, 3, LEFT))->count, 3);
}

// Regression: a recovery took an unrecorded right half for a merged shard, and gave it a new ID.
TEST(test_an_unrecorded_right_half_keeps_its_id) {
    begin();
    static struct node_split_call call;
    call =
        (struct node_split_call){key(1), .deadline_ns = fleet->now_ns + CALL_NS, .done = on_split};
    node_core_split(fleet->nodes[2].core, &call);
    AWAIT(fleet_replica(fleet, 4, NEW_HALF) != NULL)
    fleet->nodes[4].side = fleet->nodes[5].side = 1;
    lose(GONE({4}, {5}));
    assert_int_equal(holder(2, 1)->id.v, LEFT);
    recover(2, LEFT, GONE({4}, {5}));
    assert_int_equal(holder(2, 1)->id.v, NEW_HALF);
}
