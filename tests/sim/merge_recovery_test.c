// SPDX-License-Identifier: Apache-2.0
// Nodes 4 and 5 are lost while RIGHT merges into LEFT. Both shards are on nodes 1, 4 and 5, and
// node 4 leads them. The catalog is on nodes 1 to 3, and node 2 leads it.
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/catalog/catalog_settings.h"
#include "controlplane/node/health/node_health.h"
#include "controlplane/node/recovery/node_recovery.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_range.h"
#include "tests/lib/test.h"
#include "tests/sim/fleet_recovery.h"

#include <stdint.h>
#include <stdio.h>
#include <string.h>

#define LOW      SLICE_LITERAL("\0\0\0\1a")
#define HIGH     SLICE_LITERAL("\0\0\0\1\xf0")
#define OK(call) assert_int_equal(call, STATUS_OK)
#define AWAIT(condition)                                               \
    for (uint32_t waited = 0; !(condition); waited += FLEET_STEP_MS) { \
        assert_true(waited < 30 * SECOND);                             \
        fleet_run(fleet, FLEET_STEP_MS);                               \
    }
enum { LEFT = CATALOG_FIRST_DATA_SHARD, RIGHT, OTHER, NODES = 5, SECOND = 1000, MERGE_STEPS = 12 };

static struct fleet *fleet;
static struct fleet_plan plan;

static const struct shard_descriptor *listed(uint32_t node, uint64_t shard) {
    return catalog_shard(fleet_catalog(fleet, node), (struct shard_id){shard});
}

static void lead(uint64_t shard, uint32_t node) {
    for (uint32_t id = 1; id <= NODES; id++) {
        struct replica *replica = fleet_replica(fleet, id, shard);
        if (id == node || replica == NULL || !replica_is_leader(replica)) { continue; }
        OK(replica_transfer(replica, (struct node_id){node}));
    }
    AWAIT(replica_is_ready(fleet_replica(fleet, node, shard)))
}

static void place(uint64_t shard, uint32_t first) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_place_shard_encode(
        &w, &(struct catalog_place_shard){{shard},
                                          listed(2, shard)->config_epoch,
                                          3,
                                          {{.node = {first}}, {.node = {4}}, {.node = {5}}}});
    OK(fleet_order(fleet, 2));
    AWAIT(listed(2, shard)->target_count == 0)
}

static void put_both(uint32_t through, uint64_t value) {
    OK(fleet_put(fleet, through, LOW, value));
    OK(fleet_put(fleet, through, HIGH, value));
}

static int teardown(void **state) {
    (void)state;
    fleet_plan_deinit(&plan);
    if (fleet != NULL) { fleet_destroy(fleet); }
    fleet = NULL;
    return 0;
}

TEST_FIXTURE(NULL, teardown);

static void begin(void) {
    (void)teardown(NULL);
    fleet = fleet_create(3);
    struct codec_writer w = fleet_writer(fleet);
    catalog_set_encode(&w, &(struct catalog_set){3,
                                                 {{CATALOG_KEY_LEADERS, 0},
                                                  {CATALOG_KEY_BALANCE, 0},
                                                  {CATALOG_KEY_CATALOG_VOTERS_MAX, 3}}});
    OK(fleet_order(fleet, 1));
    OK(fleet_keyspace(fleet, "some", 2));
    assert_int_equal(fleet_join(fleet, 1), 4);
    assert_int_equal(fleet_join(fleet, 1), 5);
    fleet_run(fleet, SECOND);
    lead(SHARD_CATALOG.v, 2);
    place(LEFT, 1);
    place(RIGHT, 1);
    put_both(1, 1);
    lead(LEFT, 4);
    lead(RIGHT, 4);
    fleet_run(fleet, SECOND);
}

static void plan_merge(void) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_plan_merge_encode(&w, (struct shard_id){RIGHT}, 1);
    OK(fleet_order(fleet, 2));
}

// Returns when node 4 has appended the CEDE.
static void start_merge(uint64_t missed_by_node_1) {
    fleet->nodes[1].deaf_to_shard = missed_by_node_1;
    plan_merge();
    AWAIT(replica_has_merge_ahead(fleet_replica(fleet, 4, RIGHT)))
}

static void crash(uint32_t node) {
    fleet_stop(fleet, node);
    fleet_start(fleet, node);
}

static void lose_from(uint32_t first, bool crashes) {
    for (uint32_t id = first; id <= NODES; id++) {
        fleet_stop(fleet, id);
    }
    if (crashes) { crash(1); }
    fleet_run(fleet, 4 * SECOND);
    fleet->nodes[1].deaf_to_shard = 0;
}

// The survivor serves the value, the merge can be completed, and the result is replicated again.
static void expect_healthy(uint64_t value) {
    fleet_run(fleet, 5 * SECOND);
    assert_int_equal(fleet_get(fleet, 1, LOW), value);
    assert_int_equal(fleet_get(fleet, 1, HIGH), value);
    assert_true(listed(1, RIGHT) == NULL || listed(1, RIGHT)->merge == SHARD_MERGE_NONE);
    struct codec_writer w = fleet_writer(fleet);
    catalog_plan_merge_encode(&w, (struct shard_id){RIGHT},
                              listed(1, RIGHT) != NULL ? listed(1, RIGHT)->epoch : 1);
    OK(fleet_order(fleet, 1));
    AWAIT(listed(1, RIGHT) == NULL && listed(1, LEFT)->replica_count == 3)
    assert_int_equal(fleet_get(fleet, 1, HIGH), value);
    put_both(1, value + 1);
}

// --- Shard recovery ---

static enum status plan_recovery(uint64_t shard, struct catalog_gone gone) {
    return fleet_plan(fleet, 2, (struct shard_id){shard}, &gone, &plan);
}

static const struct catalog_gone GONE = {2, {{4}, {5}}};

static void recover(uint64_t shard) {
    // The recovery of its neighbor may have replaced or recovered the shard already.
    if (listed(2, shard) == NULL || listed(2, shard)->config_epoch >= SHARD_RECOVERY_LEAP) {
        return;
    }
    if (plan_recovery(shard, GONE) != STATUS_OK) { fail_msg("%s", plan.result.message); }
    OK(fleet_confirm(fleet, &plan));
    fleet_run(fleet, 3 * SECOND);
}

static void expect_refusal(uint64_t shard, struct catalog_gone gone, const char *words) {
    assert_int_equal(plan_recovery(shard, gone), STATUS_FAILED_PRECONDITION);
    if (strstr(plan.result.message, words) == NULL) { fail_msg("%s", plan.result.message); }
}

TEST(test_recovery_at_any_step_of_a_merge) {
    uint32_t finished = 0;
    for (uint32_t i = 0; i < 4 * MERGE_STEPS; i++) {
        begin();
        start_merge(0);
        fleet_run(fleet, i / 4 * FLEET_STEP_MS);
        lose_from(4, (i & 1) != 0);
        finished += listed(2, RIGHT) == NULL;
        recover((i & 2) != 0 ? LEFT : RIGHT);
        recover((i & 2) != 0 ? RIGHT : LEFT);
        expect_healthy(1);
    }
    assert_in_range(finished, 1, 4 * MERGE_STEPS - 1);
}

TEST(test_recovery_undoes_a_cede_that_no_node_has) {
    begin();
    start_merge(RIGHT);
    fleet->nodes[1].deaf_to = 4;
    fleet->nodes[5].deaf_to_shard = LEFT;
    AWAIT(listed(2, RIGHT)->merge == SHARD_MERGE_CEDED)
    lose_from(4, false);
    recover(RIGHT);
    recover(LEFT);
    expect_healthy(1);
}

TEST(test_a_survivor_with_only_the_absorb_is_recovered) {
    begin();
    start_merge(RIGHT);
    AWAIT(replica_has_merge_ahead(fleet_replica(fleet, 1, LEFT)))
    lose_from(4, false);
    recover(RIGHT);
    recover(LEFT);
    expect_healthy(1);
}

TEST(test_a_survivor_without_a_reported_absorb_is_recovered) {
    begin();
    start_merge(LEFT);
    AWAIT(listed(2, RIGHT) == NULL)
    lose_from(4, false);
    recover(LEFT);
    expect_healthy(1);
}

// Node 4 has absorbed RIGHT but cannot report it, and node 1 still has a stale replica.
TEST(test_an_absorbed_shard_is_not_recovered) {
    begin();
    start_merge(RIGHT);
    fleet->nodes[1].deaf_to = 4;
    fleet_stop(fleet, 3);
    fleet->nodes[2].deaf_to_shard = SHARD_CATALOG.v;
    AWAIT(fleet_replica(fleet, 4, RIGHT) == NULL)
    fleet_stop(fleet, 5);
    fleet_run(fleet, 4 * SECOND);
    expect_refusal(RIGHT, (struct catalog_gone){1, {{5}}}, "needs no recovery");
}

// --- Cluster rebuild ---

struct outcome {
    uint32_t lost;
    struct hlc_ts left_closed;
};

// With `crash_ms`, node 1 crashes that long into the rebuild.
static struct outcome rebuild(uint32_t crash_ms) {
    struct fleet_plan made = {0};
    OK(fleet_plan(fleet, 1, SHARD_CATALOG, &(struct catalog_gone){4, {{2}, {3}, {4}, {5}}}, &made));
    const struct node_copy *left = fleet_plan_range(&made, LOW)->copy;
    const struct outcome outcome = {fleet_plan_count(&made, NODE_FATE_LOST),
                                    left != NULL ? left->closed : HLC_ZERO};
    OK(fleet_confirm(fleet, &made));
    fleet_plan_deinit(&made);
    if (crash_ms > 0) {
        fleet_run(fleet, crash_ms);
        crash(1);
    }
    AWAIT(fleet_is_recovered(fleet, 1))
    assert_int_not_equal(fleet_join(fleet, 1), 0);
    assert_int_not_equal(fleet_join(fleet, 1), 0);
    return outcome;
}

TEST(test_rebuild_at_any_step_of_a_merge) {
    for (uint32_t i = 0; i < 2 * MERGE_STEPS; i++) {
        begin();
        start_merge(0);
        fleet_run(fleet, i / 2 * FLEET_STEP_MS);
        lose_from(2, i % 2 == 1);
        assert_int_equal(rebuild(0).lost, 0);
        expect_healthy(1);
    }
}

// Writes to the merged shard survive only if node 1 has both entries, and the plan says so.
TEST(test_rebuild_with_a_log_that_lags) {
    const uint64_t missed[] = {SHARD_CATALOG.v, LEFT, RIGHT};
    for (uint32_t i = 0; i < 3 * 8; i++) {
        begin();
        start_merge(missed[i % 3]);
        AWAIT(listed(2, RIGHT) == NULL)
        put_both(4, 2);
        const struct hlc_ts written = hlc_from_wall(fleet_true_time_us(fleet));
        fleet_run(fleet, SECOND / 2);
        put_both(4, 2);
        lose_from(2, i % 2 == 1);
        const struct outcome outcome = rebuild(i / 3 * 400);
        assert_int_equal(outcome.lost, 0);
        assert_int_equal(hlc_before(written, outcome.left_closed), i % 3 == 0);
        expect_healthy(i % 3 == 0 ? 2 : 1);
    }
}

static void drop_left_replica(void) {
    OK(replica_table_remove(node_core_table(fleet->nodes[1].core), (struct shard_id){LEFT}));
}

// Node 1 learns of the merge only when it commits the catalog's log.
TEST(test_rebuild_keeps_a_right_shard_without_its_left) {
    begin();
    start_merge(RIGHT);
    drop_left_replica();
    AWAIT(listed(2, RIGHT) == NULL)
    fleet->nodes[1].side = 1;
    lose_from(2, false);
    fleet->nodes[1].side = 0;
    assert_int_equal(rebuild(0).lost, 1);
    assert_int_equal(fleet_get(fleet, 1, LOW), UINT64_MAX);
    assert_int_equal(fleet_get(fleet, 1, HIGH), 1);
}

static uint32_t unabsorbed(void) {
    struct node_summary summary;
    node_summary_take(fleet->nodes[1].core, &summary);
    return summary.unabsorbed.count;
}

TEST(test_a_ceded_shard_without_its_left_serves_again) {
    begin();
    start_merge(0);
    drop_left_replica();
    AWAIT(replica_is_ceded(fleet_replica(fleet, 1, RIGHT)))
    assert_int_equal(unabsorbed(), 0);
    lose_from(2, false);
    AWAIT(unabsorbed() == 1)
    assert_int_equal(rebuild(0).lost, 1);
    assert_int_equal(fleet_get(fleet, 1, HIGH), 1);
    assert_int_equal(unabsorbed(), 0);
}

// --- Readiness ---

TEST(test_a_merge_hides_no_lagging_replica) {
    begin();
    OK(fleet_keyspace(fleet, "other", 1));
    fleet_run(fleet, SECOND);
    fleet->nodes[3].deaf_to_shard = OTHER;
    crash(3);
    fleet_run(fleet, 4 * SECOND);
    struct node_ready ready = {0};
    node_ready_advance(&ready, fleet->nodes[3].core);
    assert_int_equal(ready.shard.v, OTHER);
    plan_merge();
    AWAIT(listed(3, RIGHT) == NULL)
    node_ready_advance(&ready, fleet->nodes[3].core);
    assert_int_equal(ready.step, NODE_READY_REPLICAS);
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
