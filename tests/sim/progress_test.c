// SPDX-License-Identifier: Apache-2.0
// Operations finish or roll back while a link or a node stays broken. Nodes 1 to 3 hold all shards.
// Node 1 leads LEFT, node 2 leads RIGHT, and node 3 leads the catalog.
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/catalog/catalog_orders.h"
#include "controlplane/catalog/catalog_range.h"
#include "controlplane/catalog/catalog_settings.h"
#include "controlplane/node/node_core.h"
#include "controlplane/node/node_operations.h"
#include "controlplane/operations/operations_explain.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_members.h"
#include "dataplane/replica/replica_range.h"
#include "dataplane/replica/replica_resign.h"
#include "tests/lib/test.h"
#include "tests/sim/fleet.h"

#include <stdint.h>
#include <string.h>

#define LOW  SLICE_LITERAL("\0\0\0\1a")
#define HIGH SLICE_LITERAL("\0\0\0\1\xf0")
#define AWAIT(condition)                                               \
    for (uint32_t waited = 0; !(condition); waited += FLEET_STEP_MS) { \
        assert_true(waited < 30 * SECOND);                             \
        fleet_run(fleet, FLEET_STEP_MS);                               \
    }
enum { LEFT = CATALOG_FIRST_DATA_SHARD, RIGHT, THIRD, SECOND = 1000 };

static struct fleet *fleet;

static const struct shard_descriptor *shard(uint64_t id) {
    return catalog_shard(fleet_catalog(fleet, 3), (struct shard_id){id});
}

static struct node_link_status link_of(uint32_t node, uint32_t peer) {
    return node_core_link_status(fleet->nodes[node].core, (struct node_id){peer});
}

static void order(void) {
    assert_int_equal(fleet_order(fleet, 3), STATUS_OK);
}

static void set(enum catalog_key key, uint64_t value) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_set_encode(&w, &(struct catalog_set){1, {{key, value}}});
    order();
}

static void lead(uint64_t id, uint32_t node) {
    for (uint32_t other = 1; other <= 3; other++) {
        (void)!replica_transfer(fleet_replica(fleet, other, id), (struct node_id){node});
    }
    AWAIT(replica_is_ready(fleet_replica(fleet, node, id)))
}

// Each digit is a voter.
static void place(uint64_t id, const char *voters) {
    struct catalog_place_shard command = {.shard = {id}, .config_epoch = shard(id)->config_epoch};
    for (; *voters != '\0'; voters++) {
        command.targets[command.target_count++].node.v = (uint32_t)(*voters - '0');
    }
    struct codec_writer w = fleet_writer(fleet);
    catalog_place_shard_encode(&w, &command);
    order();
}

static void start_decommissioning(uint32_t node) {
    const struct catalog_state_item item = {{node}, CATALOG_NODE_LIVE, CATALOG_NODE_LEAVING, 0};
    struct codec_writer w = fleet_writer(fleet);
    catalog_set_state_encode(&w, &(struct catalog_set_state){.count = 1, .items = {item}});
    order();
}

static bool is_decommissioned(uint32_t node) {
    return catalog_node(fleet_catalog(fleet, 3), (struct node_id){node})->state ==
           CATALOG_NODE_DECOMMISSIONED;
}

static void decommission(uint32_t node) {
    start_decommissioning(node);
    AWAIT(is_decommissioned(node))
}

static void join(void) {
    assert_int_not_equal(fleet_join(fleet, 3), 0);
    fleet_run(fleet, 2 * SECOND);
}

static void break_link(uint32_t a, uint32_t b) {
    fleet->nodes[a].broken_links |= 1U << b;
    fleet->nodes[b].broken_links |= 1U << a;
}

static void expect_service(void) {
    for (uint32_t node = 1; node <= 3; node++) {
        assert_int_equal(fleet_put(fleet, node, LOW, node), STATUS_OK);
        assert_int_equal(fleet_put(fleet, node, HIGH, node), STATUS_OK);
        assert_int_equal(fleet_get(fleet, node, LOW), node);
        assert_int_equal(fleet_get(fleet, node, HIGH), node);
    }
}

static int setup(void **state) {
    (void)state;
    fleet = fleet_create(3);
    set(CATALOG_KEY_LEADERS, 0);
    set(CATALOG_KEY_BALANCE, 0);
    assert_int_equal(fleet_keyspace(fleet, "some", 2), STATUS_OK);
    expect_service();
    lead(SHARD_CATALOG.v, 3);
    lead(LEFT, 1);
    lead(RIGHT, 2);
    expect_service();
    return 0;
}

static int teardown(void **state) {
    (void)state;
    fleet_destroy(fleet);
    return 0;
}

TEST_FIXTURE(setup, teardown);

// --- A broken link ---

// Regression: the left leader's replica of RIGHT never saw the CEDE, so its keys were unavailable.
TEST(test_a_merge_finishes_across_a_broken_link) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_plan_merge_encode(&w, (struct shard_id){RIGHT}, 1);
    order();
    break_link(1, 2);
    AWAIT(replica_is_ceded(fleet_replica(fleet, 2, RIGHT)))
    AWAIT(shard(RIGHT) == NULL)
    expect_service();
}

TEST(test_decommissioning_finishes_across_a_broken_link) {
    set(CATALOG_KEY_CATALOG_GROW_AFTER_MS, 0);
    join();
    break_link(1, 4);
    decommission(2);
}

TEST(test_a_stopped_node_is_no_broken_link) {
    join();
    fleet_stop(fleet, 2);
    fleet_run(fleet, 3 * SECOND);
    decommission(4);
}

static void ignore_fact(void *ctx, const char *text) {
    (void)ctx;
    (void)text;
}

static bool names_the_link(void *ctx, const struct operations_difference *difference) {
    *(bool *)ctx |= strstr(difference->why, "link between nodes 1 and 2") != NULL;
    return true;
}

// Regression: the node left, and its peers were partitioned.
TEST(test_decommissioning_waits_for_a_link_that_only_this_node_bypasses) {
    join();
    break_link(1, 2);
    break_link(1, 3);
    fleet_run(fleet, 3 * SECOND);
    start_decommissioning(1);  // never ends, because no node can take its replicas
    start_decommissioning(4);
    fleet_run(fleet, 15 * SECOND);
    assert_false(is_decommissioned(4));
    bool named = false;
    operations_explain(node_core_operations(fleet->nodes[3].core), OPERATIONS_NODE, 4,
                       &(struct operations_listener){&named, names_the_link, .fact = ignore_fact});
    assert_true(named);
    expect_service();
    fleet->nodes[1].broken_links = 1U << 2;
    fleet->nodes[3].broken_links = 0;
    AWAIT(is_decommissioned(4))
    expect_service();
}

TEST(test_a_one_way_failure_is_bypassed_until_it_heals) {
    assert_int_equal(fleet->sent[PEER_LINKS], 0);
    fleet->nodes[1].broken_links = 1U << 2;
    fleet_run(fleet, 3 * SECOND);
    expect_service();
    assert_int_equal(link_of(3, 1).partitioned_from.v, 2);
    fleet->nodes[1].broken_links = 0;
    fleet_run(fleet, 2 * SECOND);
    fleet->sent[PEER_LINKS] = fleet->sent[PEER_DETOUR] = 0;
    fleet_run(fleet, SECOND);
    assert_int_equal(fleet->sent[PEER_LINKS] + fleet->sent[PEER_DETOUR], 0);
}

TEST(test_a_detour_survives_failures_and_restarts) {
    join();
    break_link(1, 2);
    AWAIT(link_of(1, 2).via.v != 0)
    const uint32_t first = link_of(1, 2).via.v;
    break_link(first, 2);
    AWAIT(link_of(1, 2).via.v == (first == 3 ? 4 : 3))
    fleet_stop(fleet, 2);
    fleet_start(fleet, 2);
    fleet_run(fleet, 4 * SECOND);
    expect_service();
}

// Regression: two nodes of one region kept talking through another region.
TEST(test_a_detour_moves_to_a_much_nearer_node) {
    break_link(1, 2);
    AWAIT(link_of(1, 2).via.v == 3)
    fleet->nodes[3].delay_ms = 10;
    join();
    fleet_run(fleet, 3 * SECOND);
    assert_int_equal(link_of(1, 2).via.v, 3);
    fleet->nodes[3].delay_ms = 100;
    AWAIT(link_of(1, 2).via.v == 4 && link_of(2, 1).via.v == 4)
    expect_service();
}

TEST(test_a_failed_node_gets_no_detour) {
    fleet_stop(fleet, 2);
    fleet_run(fleet, 5 * SECOND);
    assert_int_equal(fleet->sent[PEER_DETOUR], 0);
}

TEST(test_detours_can_be_turned_off) {
    set(CATALOG_KEY_DETOURS, 0);
    break_link(1, 2);
    fleet_run(fleet, 5 * SECOND);
    assert_int_equal(fleet->sent[PEER_DETOUR], 0);
}

// Node 1 gets it from node 3. The inner message is empty, so delivering it returns CORRUPT.
static enum status receive_envelope(uint32_t origin, uint32_t origin_boot, uint32_t target,
                                    uint32_t target_boot) {
    struct codec_writer w = fleet_writer(fleet);
    codec_put_u32(&w, origin);
    codec_put_u32(&w, origin_boot);
    codec_put_u32(&w, target);
    codec_put_u32(&w, target_boot);
    codec_put_u8(&w, PEER_ORPHAN);
    codec_put_slice(&w, SLICE_EMPTY);
    return node_core_on_message(fleet->nodes[1].core, (struct node_id){3}, PEER_DETOUR, NULL,
                                buf_slice(&fleet->payload));
}

TEST(test_an_envelope_connects_only_the_latest_boots) {
    fleet_stop(fleet, 1);
    fleet_start(fleet, 1);
    assert_int_equal(receive_envelope(2, 5, 1, 2), STATUS_CORRUPT);
    assert_int_equal(receive_envelope(2, 5, 1, 1), STATUS_OK);
    assert_int_equal(receive_envelope(2, 4, 1, 2), STATUS_OK);
}

// Regression: only reports and envelopes revealed a restart, and a working link carries neither.
TEST(test_an_envelope_cannot_revive_a_superseded_boot) {
    fleet_stop(fleet, 2);
    fleet_start(fleet, 2);
    fleet_run(fleet, SECOND);
    assert_int_equal(receive_envelope(2, 1, 1, 1), STATUS_OK);
    assert_int_equal(receive_envelope(2, 2, 1, 1), STATUS_CORRUPT);
}

TEST(test_an_envelope_is_forwarded_only_once) {
    assert_int_equal(receive_envelope(4, 1, 2, 1), STATUS_CORRUPT);
    assert_int_equal(fleet->sent[PEER_DETOUR], 0);
    assert_int_equal(receive_envelope(3, 1, 2, 1), STATUS_OK);
    assert_int_not_equal(fleet->sent[PEER_DETOUR], 0);
}

// --- Broken nodes ---

// Regression: neither shard could add the other's dead voter, so the ceded range was unavailable.
TEST(test_a_merge_finishes_if_each_shard_loses_another_voter) {
    set(CATALOG_KEY_NODES_DEAD_AFTER_MS, 5000);
    set(CATALOG_KEY_NODES_DEAD_AFTER_MANY_MS, 5000);
    join();
    fleet->nodes[1].deaf_to_shard = fleet->nodes[4].deaf_to_shard = RIGHT;
    struct codec_writer w = fleet_writer(fleet);
    catalog_plan_merge_encode(&w, (struct shard_id){RIGHT}, 1);
    order();
    AWAIT(shard(RIGHT)->merge == SHARD_MERGE_CEDED)
    place(LEFT, "134");
    AWAIT(shard(LEFT)->target_count == 0)
    assert_false(
        replica_is_on_quorum_of(fleet_replica(fleet, 2, RIGHT), fleet_replica(fleet, 1, LEFT)));
    fleet_stop(fleet, 2);
    fleet_stop(fleet, 4);
    fleet->nodes[1].deaf_to_shard = fleet->nodes[4].deaf_to_shard = 0;
    AWAIT(shard(RIGHT) == NULL)
    assert_int_equal(fleet_get(fleet, 1, HIGH), 3);
    fleet_run(fleet, 2 * SECOND);
    fleet_stop(fleet, 1);
    fleet_start(fleet, 2);
    fleet_start(fleet, 4);
    fleet_run(fleet, 10 * SECOND);
    assert_int_equal(fleet_get(fleet, 4, HIGH), 3);
    assert_null(fleet_replica(fleet, 2, RIGHT));
}

static void move_left(const char *voters) {
    place(LEFT, voters);
    AWAIT(shard(LEFT)->target_count == 0)
}

// The node gets no more replicas, but keeps its leaderships.
static void run_low_on_space(uint32_t node) {
    const uint64_t low = catalog_setting(fleet_catalog(fleet, 3), CATALOG_KEY_DISKS_LOW_PERCENT);
    node_core_set_free_percent(fleet->nodes[node].core, (uint32_t)low - 1);
}

static void on_ceded(struct replica_proposal *proposal,
                     const struct replica_proposal_result *result) {
    (void)proposal;
    assert_int_equal(result->status, STATUS_OK);
}

// The CEDE of a canceled merge commits late. Node 1 is then lost as soon as it has the union.
static void expect_merge_without(uint32_t dead, uint32_t right_leader) {
    set(CATALOG_KEY_NODES_DEAD_AFTER_MS, 5000);
    fleet_stop(fleet, dead);
    fleet_run(fleet, 10 * SECOND);
    static struct replica_proposal cede;
    cede = (struct replica_proposal){.done = on_ceded};
    struct replica *right = fleet_replica(fleet, right_leader, RIGHT);
    assert_int_equal(replica_propose_cede(right, HLC_ZERO, &cede), STATUS_OK);
    AWAIT(shard(RIGHT)->merge == SHARD_MERGE_CEDED)
    AWAIT(replica_descriptor(fleet_replica(fleet, 1, LEFT))->epoch == 2)
    fleet_stop(fleet, 1);
    fleet_start(fleet, dead);
    fleet_run(fleet, 10 * SECOND);
    assert_null(shard(RIGHT));
    assert_int_equal(fleet_get(fleet, 4, HIGH), 3);
    assert_null(fleet_replica(fleet, 2, RIGHT));
}

TEST(test_a_merge_finishes_if_the_right_leader_lacks_the_left_shard) {
    join();
    move_left("134");
    run_low_on_space(2);
    expect_merge_without(4, 2);
}

TEST(test_a_merge_finishes_if_the_left_leader_lacks_the_right_shard) {
    join();
    move_left("134");
    lead(RIGHT, 3);
    assert_int_equal(replica_transfer(fleet_replica(fleet, 1, LEFT), (struct node_id){4}),
                     STATUS_OK);
    run_low_on_space(4);
    expect_merge_without(2, 3);
}

TEST(test_a_merge_finishes_if_the_differing_voters_are_low_on_space) {
    join();
    join();
    move_left("134");
    run_low_on_space(2);
    run_low_on_space(4);
    expect_merge_without(5, 2);
}

TEST(test_a_merge_finishes_if_the_shards_share_no_quorum) {
    join();
    join();
    move_left("145");
    run_low_on_space(2);
    run_low_on_space(3);
    expect_merge_without(5, 2);
}

// Regression: the failed node still had a liveness lease, so the shard lost its quorum to it.
TEST(test_a_shard_does_not_shrink_onto_a_failed_node) {
    fleet_stop(fleet, 2);
    place(LEFT, "2");
    fleet_run(fleet, 3 * SECOND);
    assert_int_equal(fleet_put(fleet, 1, LOW, 1), STATUS_OK);
}

// Regression: any heartbeat since the move began to wait counted as confirmation.
TEST(test_a_move_that_was_blocked_needs_fresh_heartbeats) {
    join();
    join();
    place(LEFT, "12345");
    AWAIT(shard(LEFT)->target_count == 0)
    fleet_stop(fleet, 5);
    fleet_run(fleet, 2 * SECOND);
    place(LEFT, "345");
    fleet_run(fleet, 3 * SECOND);
    fleet_start(fleet, 5);
    fleet_stop(fleet, 3);
    fleet_stop(fleet, 4);
    fleet_run(fleet, 3 * SECOND);
    assert_int_equal(fleet_put(fleet, 1, LOW, 1), STATUS_OK);
}

// Regression: the controller took the node for alive, because it could still send.
TEST(test_a_move_to_a_node_that_cannot_receive_rolls_back) {
    set(CATALOG_KEY_NODES_DEAD_AFTER_MS, 5000);
    join();
    fleet->nodes[4].broken_links = UINT32_MAX;
    place(LEFT, "134");
    AWAIT(shard(LEFT)->target_count == 0)
    assert_false(shard_descriptor_has_node(shard(LEFT), (struct node_id){4}));
}

// Regression: each time node 5 was heard, it counted as a route to node 4 (seed 1508963).
TEST(test_a_flapping_node_does_not_hide_one_that_cannot_receive) {
    set(CATALOG_KEY_NODES_DEAD_AFTER_MS, 5000);
    join();
    join();
    fleet->nodes[4].broken_links = UINT32_MAX;
    fleet->nodes[5].broken_links = 1U << 4;  // it never runs long enough to notice
    place(LEFT, "134");
    for (uint32_t i = 0; i < 15 && shard(LEFT)->target_count > 0; i++) {
        fleet_stop(fleet, 5);
        fleet_run(fleet, 2 * SECOND);
        fleet_start(fleet, 5);
        fleet_run(fleet, SECOND / 4);
    }
    assert_int_equal(shard(LEFT)->target_count, 0);
    assert_false(shard_descriptor_has_node(shard(LEFT), (struct node_id){4}));
}

// Regression: the leader counted one new voter, and took it for itself.
TEST(test_a_failing_leader_resigns_while_its_shard_shrinks) {
    place(LEFT, "2");
    AWAIT(raft_membership_is_joint(replica_members(fleet_replica(fleet, 1, LEFT))))
    replica_table_resign(node_core_table(fleet->nodes[1].core), true);
    assert_false(replica_is_leader(fleet_replica(fleet, 1, LEFT)));
    AWAIT(shard(LEFT)->replica_count == 1)
}

// Regression: the replica stayed forever, and its node could not be decommissioned.
TEST(test_a_replica_whose_addition_rolls_back_is_removed) {
    join();
    fleet->nodes[2].deaf_to_shard = fleet->nodes[3].deaf_to_shard = LEFT;
    place(LEFT, "134");
    AWAIT(fleet_replica(fleet, 4, LEFT) != NULL)
    fleet_stop(fleet, 1);
    struct codec_writer w = fleet_writer(fleet);
    catalog_cancel_shard_encode(&w, &(struct catalog_cancel_shard){{LEFT}});
    order();
    fleet->nodes[2].deaf_to_shard = fleet->nodes[3].deaf_to_shard = 0;
    decommission(4);
    assert_null(fleet_replica(fleet, 4, LEFT));
    assert_int_equal(fleet_put(fleet, 2, LOW, 1), STATUS_OK);
}

// Regression: a leader restarted with an old catalog and resumed a canceled move. The controller
// took the learner for an operator's.
TEST(test_a_learner_added_after_a_cancel_is_removed) {
    join();
    join();
    struct catalog_place_shard command = {.shard = {LEFT}, .config_epoch = 1, .target_count = 4};
    for (uint32_t i = 0; i < 5; i++) {
        command.targets[i] = (struct shard_target){{i + 1}, i < 3 ? SHARD_VOTER : SHARD_LEARNER};
    }
    struct codec_writer w = fleet_writer(fleet);
    catalog_place_shard_encode(&w, &command);
    order();
    AWAIT(shard(LEFT)->target_count == 0)
    struct replica_members_progress progress = {0};
    replica_members_drive(fleet_replica(fleet, 1, LEFT), command.targets, 5, 1, &progress);
    AWAIT(shard(LEFT)->replica_count == 5)
    AWAIT(shard(LEFT)->replica_count == 4 && fleet_replica(fleet, 5, LEFT) == NULL)
    assert_int_equal(shard(LEFT)->target_count, 0);
    assert_true(shard_descriptor_has_node(shard(LEFT), (struct node_id){4}));
}

static bool is_request(enum peer_message_type type, struct slice body) {
    (void)body;
    return type == PEER_REQUEST;
}

// Regression: a move finished while its reports were lost. The catalog canceled it, and
// decommissioned the nodes that held the quorum.
TEST(test_an_unreported_move_survives_a_decommission) {
    join();
    join();
    assert_int_equal(fleet_put(fleet, 2, LOW, 7), STATUS_OK);
    fleet->drops = is_request;
    place(LEFT, "145");
    fleet_run(fleet, 3 * SECOND);
    assert_non_null(fleet_replica(fleet, 5, LEFT));
    assert_int_equal(shard(LEFT)->config_epoch, 1);
    struct replica_members_progress progress = {0};
    replica_members_drive(fleet_replica(fleet, 1, LEFT), shard(LEFT)->targets, 3, 1, &progress);
    fleet_stop(fleet, 4);
    fleet_stop(fleet, 5);
    start_decommissioning(5);
    decommission(4);
    fleet->drops = NULL;
    assert_int_equal(fleet_get(fleet, 2, LOW), 7);
    AWAIT(shard(LEFT)->target_count == 0)
    assert_int_equal(shard(LEFT)->replica_count, 3);
    assert_non_null(strstr(progress.text, "waiting for the catalog"));
}

static void ignore_result(struct replica_proposal *proposal,
                          const struct replica_proposal_result *result) {
    (void)proposal, (void)result;
}

static void propose_split(uint32_t leader) {
    static struct replica_proposal proposal;
    proposal = (struct replica_proposal){.shard_epoch = 1, .done = ignore_result};
    struct replica *left = fleet_replica(fleet, leader, LEFT);
    assert_int_equal(replica_propose_split(left, (struct shard_id){THIRD}, LOW, &proposal),
                     STATUS_OK);
    fleet->nodes[leader].touched = true;
}

static bool is_split_report(enum peer_message_type type, struct slice body) {
    struct command_request request;
    return type == PEER_REQUEST && command_request_decode(body, &request) == STATUS_OK &&
           request.kind == COMMAND_CATALOG && request.payload.size > 0 &&
           request.payload.data[0] == CATALOG_REPORT_SPLIT;
}

// Regression: the left half moved away, and the node was decommissioned with the only replica of
// a right half that the catalog did not list.
TEST(test_an_unreported_split_survives_a_decommission) {
    join();
    fleet_take_shard_id(fleet, 3);
    place(LEFT, "4");
    AWAIT(shard(LEFT)->target_count == 0)
    assert_int_equal(fleet_put(fleet, 2, LOW, 7), STATUS_OK);
    fleet->drops = is_split_report;
    propose_split(4);
    place(LEFT, "1");
    fleet_run(fleet, 3 * SECOND);
    assert_null(shard(THIRD));
    fleet_stop(fleet, 4);
    start_decommissioning(4);
    fleet_run(fleet, 20 * SECOND);
    assert_false(is_decommissioned(4));
    fleet->drops = NULL;
    fleet_start(fleet, 4);
    AWAIT(is_decommissioned(4))
    fleet_stop(fleet, 4);
    assert_int_equal(fleet_get(fleet, 2, LOW), 7);
}

// Regression: a crash brought back the state of a removed replica, and a catalog without its shard.
// The next replica opened without a range, and its snapshot crashed the node.
TEST(test_a_replica_with_leftover_state_gets_a_range) {
    join();
    fleet_take_shard_id(fleet, 3);
    place(LEFT, "124");
    AWAIT(shard(LEFT)->target_count == 0)
    assert_int_equal(fleet_put(fleet, 2, LOW, 7), STATUS_OK);
    fleet->drops = is_split_report;
    propose_split(1);
    fleet_run(fleet, 2 * SECOND);
    fleet->nodes[4].flushes = false;
    fleet->drops = fleet_is_snapshot;
    AWAIT(shard(THIRD) != NULL)
    place(THIRD, "1");
    AWAIT(shard(THIRD)->target_count == 0 && fleet_replica(fleet, 4, THIRD) == NULL)
    place(THIRD, "4");
    fleet_run(fleet, 2 * SECOND);
    assert_non_null(fleet_replica(fleet, 4, THIRD));
    fleet_stop(fleet, 4);
    fleet->nodes[4].flushes = true;
    fleet->drops = NULL;
    fleet_start(fleet, 4);
    AWAIT(shard(THIRD)->target_count == 0)
    assert_true(replica_is_leader(fleet_replica(fleet, 4, THIRD)));
    assert_int_equal(fleet_get(fleet, 2, LOW), 7);
}

// Splits THIRD off LEFT as a leader would whose catalog lacks the move from node 3 to node 5.
// Node 4 has an operator's learner.
static void split_during_a_move(void) {
    join();
    join();
    fleet_take_shard_id(fleet, 3);
    struct catalog_place_shard command = {
        {LEFT},
        1,
        4,
        {{{1}, SHARD_VOTER}, {{2}, SHARD_VOTER}, {{3}, SHARD_VOTER}, {{4}, SHARD_LEARNER}}};
    struct codec_writer w = fleet_writer(fleet);
    catalog_place_shard_encode(&w, &command);
    order();
    AWAIT(shard(LEFT)->target_count == 0)
    command.config_epoch = shard(LEFT)->config_epoch;
    command.targets[2].node.v = 5;
    fleet_stop(fleet, 5);
    w = fleet_writer(fleet);
    catalog_place_shard_encode(&w, &command);
    order();
    AWAIT(shard(LEFT)->replica_count == 5)
    propose_split(1);
    AWAIT(shard(THIRD) != NULL)
    assert_int_equal(shard(THIRD)->replica_count, 5);
}

static void expect_only_the_operators_learner(void) {
    fleet_start(fleet, 5);
    AWAIT(shard(LEFT)->target_count == 0 && shard(THIRD)->target_count == 0)
    assert_int_equal(shard(THIRD)->replica_count, 4);
    assert_true(shard_descriptor_has_node(shard(THIRD), (struct node_id){4}));
    assert_true(shard_descriptor_has_node(shard(LEFT), (struct node_id){5}));
    AWAIT(fleet_replica(fleet, 5, THIRD) == NULL)
    expect_service();
}

// Regression: the right half inherited the move's learner but not its targets, and kept it forever.
TEST(test_a_split_during_a_move_leaves_no_learner) {
    split_during_a_move();
    expect_only_the_operators_learner();
}

TEST(test_a_canceled_merge_keeps_no_stray_learner) {
    split_during_a_move();
    fleet_stop(fleet, 1);
    struct codec_writer w = fleet_writer(fleet);
    catalog_plan_merge_encode(&w, (struct shard_id){THIRD}, shard(THIRD)->epoch);
    order();
    w = fleet_writer(fleet);
    catalog_cancel_shard_encode(&w, &(struct catalog_cancel_shard){{THIRD}});
    order();
    assert_int_equal(shard(THIRD)->replica_count, 5);
    fleet_start(fleet, 1);
    expect_only_the_operators_learner();
}

// Drives the move of LEFT as release 0.3 does, without the catalog. Returns true once it is joint.
static bool promote_unreported(struct replica_members_progress *progress) {
    struct replica *leader = fleet_replica(fleet, 1, LEFT);
    replica_members_drive(leader, shard(LEFT)->targets, 1, UINT64_MAX, progress);
    fleet->nodes[1].touched = true;
    return raft_membership_is_joint(replica_members(leader));
}

// Regression: gateways asked only the old voter, and never the new one.
TEST(test_a_move_that_the_catalog_missed_is_routed) {
    join();
    place(LEFT, "1");
    AWAIT(shard(LEFT)->target_count == 0)
    fleet->nodes[4].side = 3;
    fleet_run(fleet, 2 * SECOND);
    place(LEFT, "4");
    fleet_run(fleet, 300);
    assert_int_equal(shard(LEFT)->replica_count, 1);
    fleet->nodes[2].side = 1;
    fleet->nodes[3].side = 2;
    fleet->nodes[4].side = 0;
    struct replica_members_progress progress = {0};
    AWAIT(promote_unreported(&progress))
    AWAIT(fleet_replica(fleet, 4, LEFT) != NULL &&
          replica_is_ready(fleet_replica(fleet, 4, LEFT)) &&
          replica_members_committed(fleet_replica(fleet, 4, LEFT))->count == 1)
    fleet_run(fleet, 3 * SECOND);
    fleet_stop(fleet, 1);
    fleet->nodes[2].side = 0;
    assert_int_equal(fleet_put(fleet, 2, LOW, 7), STATUS_OK);
    assert_int_equal(fleet_get(fleet, 2, LOW), 7);
    assert_int_equal(catalog_shard(fleet_catalog(fleet, 2), (struct shard_id){LEFT})->target_count,
                     1);
}

// Regression: two of the three voters went to lost nodes, so the home never had a quorum.
TEST(test_a_new_home_starts_with_a_quorum_and_grows) {
    fleet->far_from = 4;
    while (fleet->count < 6) {
        join();
    }
    fleet_stop(fleet, 5);
    fleet_stop(fleet, 6);
    struct codec_writer w = fleet_writer(fleet);
    catalog_create_keyspace_encode(
        &w, &(struct catalog_create_keyspace){"carts", .shard_count = 1, .homes = "far",
                                              .unfit_count = 2, .unfit = {{5}, {6}}});
    order();
    fleet_run(fleet, 3 * SECOND);
    assert_true(replica_is_ready(fleet_replica(fleet, 4, RIGHT + 1)));
    fleet_start(fleet, 5);
    fleet_start(fleet, 6);
    AWAIT(shard(RIGHT + 1)->replica_count == 3 && shard(RIGHT + 1)->target_count == 0)
}

// The creation and the move both commit before the failure is detected.
TEST(test_a_home_created_on_a_failed_node_moves_when_it_returns) {
    fleet->far_from = 4;
    join();
    fleet_stop(fleet, 4);
    struct codec_writer w = fleet_writer(fleet);
    catalog_create_keyspace_encode(
        &w, &(struct catalog_create_keyspace){"carts", .shard_count = 1, .homes = "far"});
    order();
    join();
    place(THIRD, "5");
    place(LEFT, "125");
    AWAIT(shard(LEFT)->target_count == 0)
    assert_int_equal(shard(THIRD)->target_count, 1);
    fleet_start(fleet, 4);
    AWAIT(shard(THIRD)->target_count == 0)
    AWAIT(replica_is_ready(fleet_replica(fleet, 5, THIRD)))
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
