// SPDX-License-Identifier: Apache-2.0
// Stories that the swarm cannot tell: recoveries that lose writes, nodes that were given up and
// come back, more nodes in a life than places, a day of keeping, and a catalogue without a
// majority.
#include "tests/sim/fleet.h"

#include "controlplane/catalog/catalog_orders.h"
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/catalog/catalog_settings.h"
#include "controlplane/node/recovery/node_recovery.h"
#include "dataplane/base/array.h"
#include "dataplane/base/mark.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_recover.h"
#include "tests/lib/test.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/sim/fleet_recovery.h"

#include <stdint.h>
#include <stdio.h>
#include <string.h>

#define KEY SLICE_LITERAL("\0\0\0\1key")
enum { SHARD = CATALOG_FIRST_DATA_SHARD, SECOND = 1000 };

static struct fleet *fleet;
static struct fleet_plan plan;

static void set(enum catalog_key key, uint64_t value) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_set_encode(&w, &(struct catalog_set){1, {{key, value}}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
}

static const struct shard_descriptor *shard_at(uint32_t node) {
    return catalog_shard(fleet_catalog(fleet, node), (struct shard_id){SHARD});
}

// Moves the shard onto three nodes in a row.
static void place(uint32_t first) {
    struct catalog_place_shard command = {{SHARD}, shard_at(1)->config_epoch, .target_count = 3};
    for (uint32_t i = 0; i < 3; i++) {
        command.targets[i].node.v = first + i;
    }
    struct codec_writer w = fleet_writer(fleet);
    catalog_place_shard_encode(&w, &command);
    const enum status st = fleet_order(fleet, 1);
    assert_true(st == STATUS_OK || st == STATUS_ALREADY_EXISTS);
    fleet_run(fleet, 3 * SECOND);
    assert_int_equal(shard_at(1)->target_count, 0);
}

// Nodes 1 to 3 hold the catalogue, nodes 4 to 6 the one shard, whose key has the value 1.
static int setup(void **state) {
    (void)state;
    fleet = fleet_create(3);
    set(CATALOG_KEY_CATALOG_VOTERS_MAX, 3);
    for (uint32_t id = 4; id <= 6; id++) {
        assert_int_equal(fleet_join(fleet, 1), id);
    }
    assert_int_equal(fleet_keyspace(fleet, "some", 1), STATUS_OK);
    fleet_run(fleet, SECOND);
    place(4);
    assert_int_equal(fleet_put(fleet, 1, KEY, 1), STATUS_OK);
    fleet_run(fleet, 2 * SECOND);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    fleet_plan_deinit(&plan);
    fleet_destroy(fleet);
    return 0;
}

TEST_FIXTURE(setup, teardown);

// --- Recovery ---

// Plans on node 1. The second gone node may be 0.
static enum status make_plan(uint32_t first, uint32_t second) {
    const struct catalog_gone gone = {second != 0 ? 2 : 1, {{first}, {second}}};
    return fleet_plan(fleet, 1, (struct shard_id){SHARD}, &gone, &plan);
}

static const struct node_copy *survivor(void) {
    return fleet_plan_range(&plan, KEY)->copy;
}

static void expect_refusal(uint32_t first, uint32_t second, const char *words) {
    assert_int_equal(make_plan(first, second), STATUS_FAILED_PRECONDITION);
    const char *text = plan.result.message;
    if (strstr(text, words) == NULL) { fail_msg("\"%s\" lacks \"%s\"", text, words); }
}

static void confirm(void) {
    assert_int_equal(fleet_confirm(fleet, &plan), STATUS_OK);
}

static void expect_whole_again(uint64_t value) {
    fleet_run(fleet, 10 * SECOND);
    assert_int_equal(fleet_get(fleet, 1, KEY), value);
    assert_int_equal(shard_at(1)->replica_count, 3);
    assert_int_equal(shard_at(1)->target_count, 0);
    assert_int_equal(fleet_put(fleet, 2, KEY, 9), STATUS_OK);
    assert_int_equal(fleet_get(fleet, 3, KEY), 9);
}

// Goal: a plan is refused while the nodes live, the shard needs none, or a member is not heard.
TEST(test_recovery_is_refused_with_its_cause) {
    expect_refusal(5, 6, "is not gone");
    expect_refusal(1, 2, "the catalog has no majority");
    assert_int_equal(make_plan(77, 0), STATUS_NOT_FOUND);
    fleet_stop(fleet, 6);
    fleet_run(fleet, 4 * SECOND);
    expect_refusal(6, 0, "needs no recovery");
    fleet_stop(fleet, 5);
    fleet_run(fleet, 4 * SECOND);
    expect_refusal(6, 0, "node 5 does not answer");
    assert_int_equal(make_plan(5, 6), STATUS_OK);
    const uint64_t token = plan.plan.token;
    assert_int_equal(make_plan(6, 5), STATUS_OK);
    assert_int_equal(plan.plan.token, token);
    assert_null(shard_at(1)->recovery);
}

// Goal: the survivor goes on without what it has missed, and the driver makes it three again. The
// lost nodes come back as a majority of the old members, and change nothing.
TEST(test_recovery_loses_what_the_survivor_lacks) {
    fleet_stop(fleet, 4);
    fleet_run(fleet, 2 * SECOND);
    assert_int_equal(fleet_put(fleet, 1, KEY, 2), STATUS_OK);
    fleet->nodes[5].side = fleet->nodes[6].side = 1;
    fleet_start(fleet, 4);
    fleet_run(fleet, 5 * SECOND);
    assert_int_equal(fleet_get(fleet, 1, KEY), UINT64_MAX);
    assert_int_equal(make_plan(5, 6), STATUS_OK);
    assert_int_equal(survivor()->node.v, 4);
    confirm();
    confirm();
    expect_whole_again(1);
    assert_int_equal(fleet_put(fleet, 5, KEY, 3), STATUS_OK);
    fleet->nodes[5].side = fleet->nodes[6].side = 0;
    fleet_run(fleet, 3 * SECOND);
    for (uint32_t id = 1; id <= 4; id++) {
        assert_int_equal(fleet_get(fleet, id, KEY), 9);
    }
    struct codec_writer w = fleet_writer(fleet);
    catalog_set_encode(&w, &(struct catalog_set){1, {{CATALOG_KEY_REPAIR, 0}}});
    assert_int_not_equal(fleet_order(fleet, 5), STATUS_OK);
    assert_int_equal(catalog_setting(fleet_catalog(fleet, 1), CATALOG_KEY_REPAIR), 1);
}

// Leaves node 4 and a learner. Both have received the value 2, but the learner has not synced it.
// Of two equal logs, a plan chooses the one on the lower node id.
static void lose_quorum_during_a_sync(uint32_t learner) {
    const struct catalog_place_shard command = {
        {SHARD},
        shard_at(1)->config_epoch,
        4,
        {{{4}, SHARD_VOTER}, {{5}, SHARD_VOTER}, {{6}, SHARD_VOTER}, {{learner}, SHARD_LEARNER}}};
    set(CATALOG_KEY_REPAIR, 0);
    struct codec_writer w = fleet_writer(fleet);
    catalog_place_shard_encode(&w, &command);
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    fleet_run(fleet, 4 * SECOND);
    assert_int_equal(shard_at(1)->replica_count, 4);
    fleet->nodes[learner].holds_sync = true;
    assert_int_equal(fleet_put(fleet, 1, KEY, 2), STATUS_OK);
    fleet_stop(fleet, 5);
    fleet_stop(fleet, 6);
    fleet_run(fleet, 4 * SECOND);
}

// Regression: the plan chose a log whose last entries were only in memory. Its node lost them in a
// crash, and continued without a write that another survivor had.
TEST(test_recovery_waits_until_the_chosen_log_is_durable) {
    lose_quorum_during_a_sync(3);
    expect_refusal(5, 6, "node 3 has not finished writing");
    fleet_stop(fleet, 3);
    fleet->nodes[3].holds_sync = false;
    fleet_start(fleet, 3);
    fleet_run(fleet, 5 * SECOND);
    assert_int_equal(make_plan(5, 6), STATUS_OK);
    assert_int_equal(survivor()->node.v, 4);
    confirm();
    fleet_run(fleet, 10 * SECOND);
    assert_int_equal(fleet_get(fleet, 1, KEY), 2);
}

TEST(test_recovery_ignores_the_hung_disk_of_another_survivor) {
    lose_quorum_during_a_sync(fleet_join(fleet, 1));
    assert_int_equal(make_plan(5, 6), STATUS_OK);
    assert_int_equal(survivor()->node.v, 4);
    confirm();
    fleet_run(fleet, 10 * SECOND);
    assert_int_equal(fleet_get(fleet, 1, KEY), 2);
}

// Goal: the survivor has missed changes of the members, and its report still counts.
TEST(test_recovery_passes_members_that_the_survivor_has_missed) {
    fleet_stop(fleet, 4);
    for (uint32_t count = 4; count >= 3; count--) {
        const struct catalog_place_shard command = {
            {SHARD},
            shard_at(1)->config_epoch,
            count,
            {{{4}, SHARD_VOTER}, {{5}, SHARD_VOTER}, {{6}, SHARD_VOTER}, {{3}, SHARD_LEARNER}}};
        struct codec_writer w = fleet_writer(fleet);
        catalog_place_shard_encode(&w, &command);
        assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
        fleet_run(fleet, 4 * SECOND);
        assert_int_equal(shard_at(1)->replica_count, count);
    }
    fleet_stop(fleet, 5);
    fleet_stop(fleet, 6);
    fleet_start(fleet, 4);
    fleet_run(fleet, 5 * SECOND);
    assert_int_equal(make_plan(5, 6), STATUS_OK);
    confirm();
    expect_whole_again(1);
}

// Goal: the order outlasts a crash of the survivor at each step of its work.
TEST(test_recovery_goes_on_after_crashes) {
    fleet_stop(fleet, 5);
    fleet_stop(fleet, 6);
    fleet_run(fleet, 4 * SECOND);
    assert_int_equal(make_plan(5, 6), STATUS_OK);
    fleet_stop(fleet, 4);
    confirm();
    for (uint32_t ms = FLEET_STEP_MS; shard_at(1)->config_epoch < SHARD_RECOVERY_LEAP;
         ms += ms / 4 + 5) {
        assert_true(ms < 10 * SECOND);
        fleet_start(fleet, 4);
        fleet_run(fleet, ms);
        fleet_stop(fleet, 4);
    }
    fleet_start(fleet, 4);
    expect_whole_again(1);
}

// Goal: a second order replaces one that the survivor carries out unseen, and it still reports.
TEST(test_recovery_follows_the_later_order) {
    fleet_stop(fleet, 5);
    fleet_stop(fleet, 6);
    fleet_run(fleet, 4 * SECOND);
    assert_int_equal(make_plan(5, 6), STATUS_OK);
    confirm();
    while (replica_incarnation(fleet_replica(fleet, 4, SHARD)) < SHARD_RECOVERY_LEAP) {
        fleet_run(fleet, FLEET_STEP_MS);
    }
    fleet->nodes[4].side = 1;
    struct shard_recovery later;
    assert_true(shard_recovery_is_pending(shard_at(1), &later));
    later.epoch += SHARD_RECOVERY_LEAP;
    struct shard_descriptor shard = *shard_at(1);  // keys are borrowed
    shard.recovery = shard_recovery_record(&later);
    struct shard_map *shards = shard_map_create();
    (void)shard_map_put(shards, &shard);
    struct codec_writer w = fleet_writer(fleet);
    catalog_recover_ranges_encode(&w, fleet_catalog(fleet, 1), &plan.plan.gone, shards);
    shard_map_destroy(shards);
    bytes_unref(shard.recovery);
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    fleet->nodes[4].side = 0;
    expect_whole_again(1);
}

static bool a_learner_has_the_new_log(void) {
    for (uint32_t id = 1; id <= 3; id++) {
        const struct replica *replica = fleet_replica(fleet, id, SHARD);
        if (replica != NULL && replica_last_term(replica) > survivor()->last_term) { return true; }
    }
    return false;
}

// Goal: the survivor answers a second plan just before it carries out the first. Its new learner
// then seems to lack a majority, and must not be recovered too.
// Regression: a second recovery used a stale reply, chose a learner, and made two leaders.
TEST(test_recovery_refuses_an_outdated_answer) {
    fleet_stop(fleet, 5);
    fleet_stop(fleet, 6);
    fleet_run(fleet, 4 * SECOND);
    assert_int_equal(make_plan(5, 6), STATUS_OK);
    assert_int_equal(survivor()->node.v, 4);
    confirm();
    for (uint32_t ms = 0; !a_learner_has_the_new_log(); ms += FLEET_STEP_MS) {
        assert_true(ms < 10 * SECOND);
        fleet_run(fleet, FLEET_STEP_MS);
    }
    struct node_copy outdated = *survivor();
    bytes_ref(outdated.start);
    bytes_ref(outdated.end);
    bytes_ref(outdated.applied_end);
    const struct catalog_gone gone = plan.plan.gone;
    fleet_plan_start(fleet, 1, (struct shard_id){SHARD}, &gone, &plan);
    struct node_inventory *inventory = &plan.plan.inventory;
    ARRAY_RESERVE(inventory->copies, inventory->count, inventory->capacity, 1);
    inventory->copies[inventory->count++] = outdated;
    plan.plan.answers[plan.plan.answered.count] = (struct node_answer){.node = outdated.node};
    plan.plan.answered.nodes[plan.plan.answered.count++] = outdated.node;
    fleet_run(fleet, 3 * SECOND);
    assert_int_equal(plan.result.status, STATUS_FAILED_PRECONDITION);
    assert_non_null(strstr(plan.result.message, "just changed"));
    expect_whole_again(1);
}

// --- Erasure ---

static enum status retire(enum catalog_retire_step step) {
    const struct catalog_keyspace *keyspace = catalog_keyspace_at(fleet_catalog(fleet, 1), 0);
    struct catalog_retire command = {step, keyspace->id, keyspace->deletion, "some"};
    if (step == CATALOG_RETIRE_DELETE) { command.deletion.version = keyspace->version; }
    struct codec_writer w = fleet_writer(fleet);
    catalog_retire_encode(&w, &command);
    const enum status st = fleet_order(fleet, 1);
    fleet_run(fleet, 100);
    return st;
}

static bool holds_data(uint32_t node) {
    const struct engine *data = fleet->nodes[node].data_engine;
    return sim_engine_digest_range(data, ENGINE_VERSION, SLICE_EMPTY, SLICE_EMPTY) != 0 ||
           sim_engine_digest_range(data, ENGINE_LOCAL, SLICE_EMPTY, SLICE_LITERAL("\xC0")) != 0;
}

// Goal: a keyspace is kept for its time and no shorter, though all nodes restart in between; a
// restore begins the count anew.
TEST(test_deleted_keyspace_is_kept_for_its_time) {
    set(CATALOG_KEY_KEYSPACES_KEEP_MS, UINT64_C(150) * SECOND);
    assert_int_equal(retire(CATALOG_RETIRE_DELETE), STATUS_OK);
    fleet_run(fleet, 140 * SECOND);
    assert_int_equal(retire(CATALOG_RETIRE_RESTORE), STATUS_OK);
    assert_int_equal(fleet_get(fleet, 1, KEY), 1);
    assert_int_equal(retire(CATALOG_RETIRE_DELETE), STATUS_OK);
    fleet_run(fleet, 125 * SECOND);
    for (uint32_t id = 1; id <= 6; id++) {
        fleet_stop(fleet, id);
        fleet_start(fleet, id);
    }
    fleet_run(fleet, 24 * SECOND);
    assert_true(holds_data(4));
    fleet_run(fleet, 16 * SECOND);
    assert_false(holds_data(4));
}

// Goal: a node that was away, and one whose crash undoes the erasure, hold nothing in the end;
// another keyspace loses nothing.
TEST(test_erasure_reaches_every_node) {
    fleet_stop(fleet, 4);
    // Without its stored catalog, it never opens the replica.
    struct engine_batch *batch = engine_batch_create(fleet->nodes[4].data_engine);
    engine_remove(batch, ENGINE_LOCAL, SLICE_LITERAL("\xC4"));
    assert_int_equal(engine_write(fleet->nodes[4].data_engine, batch, false), STATUS_OK);
    engine_batch_destroy(batch);
    fleet->nodes[5].flushes = false;
    assert_int_equal(retire(CATALOG_RETIRE_DELETE), STATUS_OK);
    assert_int_equal(retire(CATALOG_RETIRE_ERASE), STATUS_OK);
    fleet_run(fleet, SECOND);
    assert_false(holds_data(5));
    fleet_stop(fleet, 5);
    for (uint32_t id = 4; id <= 5; id++) {
        assert_true(holds_data(id));
        fleet_start(fleet, id);
        fleet_run(fleet, SECOND);
        assert_false(holds_data(id));
        assert_false(node_core_is_erasing(fleet->nodes[id].core));
    }
    assert_int_equal(fleet_keyspace(fleet, "some", 4), STATUS_OK);
    fleet_run(fleet, SECOND);
    assert_int_equal(fleet_put(fleet, 6, SLICE_LITERAL("\0\0\0\2key"), 5), STATUS_OK);
    for (uint32_t id = 1; id <= 6; id++) {
        fleet_stop(fleet, id);
        fleet_start(fleet, id);
    }
    fleet_run(fleet, 3 * SECOND);
    assert_int_equal(fleet_get(fleet, 6, SLICE_LITERAL("\0\0\0\2key")), 5);
}

// Goal: a node finds its logs by its stored catalog, after the list of erased shards has lost them.
TEST(test_erasure_reaches_a_node_after_a_long_absence) {
    // Only stopped nodes get replicas, which keeps the test fast.
    const struct catalog_create_keyspace large = {"some", .replicas = 1,
                                                  .shard_count = CATALOG_KEYSPACE_SHARDS_MAX,
                                                  .unfit_count = 4, .unfit = {{1}, {2}, {3}, {4}}};
    for (uint32_t id = 4; id <= 6; id++) {
        fleet_stop(fleet, id);
    }
    for (;;) {
        assert_int_equal(retire(CATALOG_RETIRE_DELETE), STATUS_OK);
        assert_int_equal(retire(CATALOG_RETIRE_ERASE), STATUS_OK);
        if (catalog_erased_shard_at(fleet_catalog(fleet, 1), 0).v != SHARD) { break; }
        struct codec_writer w = fleet_writer(fleet);
        catalog_create_keyspace_encode(&w, &large);
        assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    }
    fleet_start(fleet, 4);
    const struct log_store *log = raftlog_store(fleet->nodes[4].log);
    struct log_bounds bounds;
    assert_int_equal(log->bounds(log->ctx, (struct shard_id){SHARD}, &bounds), STATUS_OK);
    assert_true(bounds.last_index > 0);
    fleet_run(fleet, 3 * SECOND);
    assert_int_equal(log->bounds(log->ctx, (struct shard_id){SHARD}, &bounds), STATUS_OK);
    assert_int_equal(bounds.last_index, 0);
    assert_false(holds_data(4));
}

// Goal: the data of a replica that has moved go, also when a crash undoes their first removal.
TEST(test_moved_replica_leaves_nothing) {
    const uint64_t before = mark_count("node.leftover_state");
    fleet->nodes[6].flushes = false;
    place(3);
    assert_false(holds_data(6));
    fleet_stop(fleet, 6);
    assert_true(holds_data(6));
    fleet_start(fleet, 6);
    fleet_run(fleet, SECOND);
    assert_false(holds_data(6));
    assert_int_equal(mark_count("node.leftover_state"), before + 1);
}

// --- Nodes ---

static void decommission(uint32_t node) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_set_state_encode(
        &w, &(struct catalog_set_state){
                .count = 1, .items = {{{node}, CATALOG_NODE_LIVE, CATALOG_NODE_LEAVING, 0}}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    fleet_run(fleet, 2 * SECOND);
    assert_int_equal(catalog_node(fleet_catalog(fleet, 1), (struct node_id){node})->state,
                     CATALOG_NODE_DECOMMISSIONED);
}

// Goal: a hundred nodes come and go, and the last ones serve as the first did.
TEST(test_places_of_nodes_return) {
    for (uint32_t id = 7; id < 107; id++) {
        assert_int_equal(fleet_join(fleet, 1), id);
        fleet_run(fleet, SECOND / 2);
        decommission(id);
        fleet_stop(fleet, id);
    }
    for (uint32_t id = 107; id < 110; id++) {
        assert_int_equal(fleet_join(fleet, 4), id);
    }
    fleet_run(fleet, 2 * SECOND);
    place(107);
    assert_int_equal(fleet_put(fleet, 4, KEY, 2), STATUS_OK);
    for (uint32_t id = 1; id <= 6; id++) {
        assert_int_equal(catalog_digest(fleet_catalog(fleet, id)),
                         catalog_digest(fleet_catalog(fleet, 109)));
        assert_true(node_core_support(fleet->nodes[id].core)->peer_count <= 8);
    }
    assert_int_equal(catalog_node_count(fleet_catalog(fleet, 4)), 9);
}

// Goal: the catalogue has no majority for ten minutes, and no call fails or takes longer.
TEST(test_traffic_outlasts_the_catalogue) {
    fleet_stop(fleet, 2);
    fleet_stop(fleet, 3);
    for (uint64_t value = 2; value < 602; value++) {
        const uint32_t through = value % 2 == 0 ? 1 : 4;
        const uint64_t begun_ns = fleet->now_ns;
        assert_int_equal(fleet_put(fleet, through, KEY, value), STATUS_OK);
        assert_int_equal(fleet_get(fleet, through, KEY), value);
        assert_true(fleet->now_ns - begun_ns <= UINT64_C(1000000) * 12 * FLEET_STEP_MS);
        fleet_run(fleet, SECOND);
    }
    assert_int_not_equal(fleet_keyspace(fleet, "other", 1), STATUS_OK);
    fleet_start(fleet, 2);
    fleet_run(fleet, 3 * SECOND);
    assert_int_equal(fleet_keyspace(fleet, "third", 1), STATUS_OK);
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
