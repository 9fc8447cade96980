// SPDX-License-Identifier: Apache-2.0
// Recovery from several survivors, and from ones that missed splits and merges. The catalog is on
// nodes 1 to 3, and node 2 leads it. Both shards begin on nodes 1, 4 and 5, and node 4 leads them.
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/catalog/catalog_settings.h"
#include "controlplane/node/node_ready.h"
#include "controlplane/node/node_split.h"
#include "controlplane/node/node_survey.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_merge.h"
#include "storage/mvcc/mvcc.h"
#include "tests/sim/fleet_recovery.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#define KEY(text) SLICE_LITERAL("\0\0\0\1" text)
#define GONE(...)                                                                             \
    (&(struct catalog_gone){sizeof((struct node_id[]){__VA_ARGS__}) / sizeof(struct node_id), \
                            {__VA_ARGS__}})
#define OK(call) assert_int_equal(call, STATUS_OK)
#define CALL_NS  UINT64_C(3000000000)
#define AWAIT(condition)                                               \
    for (uint32_t waited = 0; !(condition); waited += FLEET_STEP_MS) { \
        assert_true(waited < 30 * SECOND);                             \
        fleet_run(fleet, FLEET_STEP_MS);                               \
    }
enum { LEFT = CATALOG_FIRST_DATA_SHARD, RIGHT, NODES = 7, SECOND = 1000, KEY_COUNT = 4 };

static struct fleet *fleet;
static struct fleet_plan plan;

// Key 3 is in RIGHT, the others are in LEFT. Those from KEY_COUNT on are only boundaries.
static struct slice key(uint32_t index) {
    const struct slice keys[] = {KEY("a"), KEY("k"), KEY("t"), KEY("\xf0"), KEY("u"), KEY("w")};
    return keys[index];
}

static const struct shard_descriptor *holder(uint32_t node, uint32_t index) {
    return catalog_shard_holding(fleet_catalog(fleet, node), key(index));
}

static void lead(uint64_t shard, uint32_t node) {
    for (uint32_t id = 1; id <= NODES; id++) {
        struct replica *replica = fleet_replica(fleet, id, shard);
        if (id == node || replica == NULL || !replica_is_leader(replica)) { continue; }
        OK(replica_transfer(replica, (struct node_id){node}));
    }
    AWAIT(replica_is_ready(fleet_replica(fleet, node, shard)))
}

// Moves the shard of the key. `learner` may be 0.
static void place(uint32_t index, const uint32_t voters[3], uint32_t learner) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_place_shard_encode(&w, &(struct catalog_place_shard){holder(2, index)->id,
                                                                 holder(2, index)->config_epoch,
                                                                 learner != 0 ? 4 : 3,
                                                                 {{{voters[0]}, SHARD_VOTER},
                                                                  {{voters[1]}, SHARD_VOTER},
                                                                  {{voters[2]}, SHARD_VOTER},
                                                                  {{learner}, SHARD_LEARNER}}});
    OK(fleet_order(fleet, 2));
    AWAIT(holder(2, index)->target_count == 0)
}

static void put_all(uint32_t through, uint64_t value) {
    for (uint32_t i = 0; i < KEY_COUNT; i++) {
        OK(fleet_put(fleet, through, key(i), value));
    }
}

static int teardown(void **state) {
    (void)state;
    fleet_plan_deinit(&plan);
    if (fleet != NULL) { fleet_destroy(fleet); }
    fleet = NULL;
    return 0;
}

static void set(uint32_t through, enum catalog_key setting, uint64_t value) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_set_encode(&w, &(struct catalog_set){1, {{setting, value}}});
    OK(fleet_order(fleet, through));
}

static void begin(void) {
    (void)teardown(NULL);
    fleet = fleet_create(3);
    set(1, CATALOG_KEY_LEADERS, 0);
    set(1, CATALOG_KEY_BALANCE, 0);
    set(1, CATALOG_KEY_CATALOG_VOTERS_MAX, 3);
    OK(fleet_keyspace(fleet, "some", 2));
    while (fleet->count < NODES) {
        assert_int_not_equal(fleet_join(fleet, 1), 0);
    }
    fleet_run(fleet, SECOND);
    lead(SHARD_CATALOG.v, 2);
    place(0, (uint32_t[]){1, 4, 5}, 0);
    place(3, (uint32_t[]){1, 4, 5}, 0);
    put_all(1, 1);
    lead(LEFT, 4);
    lead(RIGHT, 4);
    fleet_run(fleet, SECOND);
}

static void on_split(struct node_split_call *call, enum status status,
                     const struct command_split *answer, struct slice text) {
    (void)call, (void)status, (void)answer, (void)text;
}

static void split(uint32_t index) {
    static struct node_split_call call;
    call = (struct node_split_call){key(index), .deadline_ns = fleet->now_ns + CALL_NS,
                                    .done = on_split};
    node_core_split(fleet->nodes[2].core, &call);
    AWAIT(slice_equal(bytes_slice(holder(2, index)->start), key(index)))
    fleet_run(fleet, SECOND);
}

static void merge(uint32_t through, uint32_t index) {
    const struct shard_id right = holder(through, index)->id;
    struct codec_writer w = fleet_writer(fleet);
    catalog_plan_merge_encode(&w, right, holder(through, index)->epoch);
    OK(fleet_order(fleet, through));
    AWAIT(catalog_shard(fleet_catalog(fleet, through), right) == NULL)
}

static void stop(uint32_t node) {
    fleet_stop(fleet, node);
    fleet_run(fleet, 3 * SECOND);
}

// Stops the nodes, and starts all others that are down.
static void lose(const struct catalog_gone *gone) {
    bool lost[NODES + 1] = {false};
    for (uint32_t i = 0; i < gone->count; i++) {
        lost[gone->nodes[i].v] = true;
        if (fleet->nodes[gone->nodes[i].v].core != NULL) { fleet_stop(fleet, gone->nodes[i].v); }
    }
    for (uint32_t id = 1; id <= NODES; id++) {
        if (!lost[id] && fleet->nodes[id].core == NULL) { fleet_start(fleet, id); }
    }
    fleet_run(fleet, 5 * SECOND);
    fleet->nodes[1].deaf_to_shard = 0;
}

static void order(uint32_t through, uint64_t shard, const struct catalog_gone *gone) {
    if (fleet_plan(fleet, through, (struct shard_id){shard}, gone, &plan) != STATUS_OK) {
        fail_msg("%s", plan.result.message);
    }
    OK(fleet_confirm(fleet, &plan));
}

static void recover(uint32_t through, uint64_t shard, const struct catalog_gone *gone) {
    order(through, shard, gone);
    fleet_run(fleet, SECOND / 2);
    AWAIT(fleet_is_recovered(fleet, through))
}

// Every node reads the values, and the shards regain three voters and accept writes.
static void expect_values(const uint64_t values[KEY_COUNT]) {
    uint32_t last = 0;
    fleet_run(fleet, SECOND);
    for (uint32_t id = 1; id <= NODES; id++) {
        for (uint32_t i = 0; i < KEY_COUNT && fleet->nodes[id].core != NULL; i++) {
            assert_int_equal(fleet_get(fleet, id, key(i)), values[i]);
            last = id;
        }
    }
    for (uint32_t i = 0; i < KEY_COUNT; i++) {
        AWAIT(holder(last, i)->replica_count >= 3 && holder(last, i)->target_count == 0)
    }
    put_all(last, 9);
}

// --- Shards ---

// Regression: a survivor that had every row was refused, because it had missed a split.
static void test_a_survivor_that_missed_splits_brings_its_range_back(void **state) {
    (void)state;
    begin();
    stop(1);
    split(1);
    split(2);
    put_all(2, 2);
    lose(GONE({4}, {5}));
    recover(2, holder(2, 2)->id.v, GONE({4}, {5}));
    assert_int_equal(plan.plan.tiling.count, 1);
    recover(2, RIGHT, GONE({4}, {5}));
    expect_values((uint64_t[]){1, 1, 1, 1});
    split(1);
    merge(2, 3);
    expect_values((uint64_t[]){9, 9, 9, 9});
}

// Regression: the plan promised nothing for a restarted copy whose log had no committed entry.
static void test_a_copy_is_complete_until_its_last_applied_write(void **state) {
    (void)state;
    begin();
    OK(fleet_put(fleet, 4, key(0), 2));
    const struct hlc_ts written =
        apply_latest(node_core_apply(fleet->nodes[4].core), (struct shard_id){LEFT});
    fleet_run(fleet, SECOND / 10);
    fleet_stop(fleet, 5);
    fleet->nodes[4].deaf_to = 1;
    assert_int_not_equal(fleet_put(fleet, 4, key(0), 3), STATUS_OK);
    struct replica_frontiers at;
    replica_frontiers(fleet_replica(fleet, 1, LEFT), &at);
    assert_int_equal(at.trim, at.commit);
    fleet_stop(fleet, 1);
    lose(GONE({4}, {5}));
    OK(fleet_plan(fleet, 2, (struct shard_id){LEFT}, GONE({4}, {5}), &plan));
    assert_int_equal(plan.plan.tiling.ranges[0].fate, NODE_FATE_RECOVERED);
    assert_false(hlc_before(plan.plan.tiling.ranges[0].copy->closed, written));
}

// The middle third has moved to healthy nodes, so the survivor keeps the keys on both sides of it.
static void test_an_old_copy_yields_to_a_newer_neighbor(void **state) {
    (void)state;
    bool finished = false;
    for (uint32_t ms = 0; !finished; ms += 10 * FLEET_STEP_MS + ms / 2) {
        begin();
        stop(1);
        split(1);
        split(2);
        place(1, (uint32_t[]){2, 3, 6}, 0);
        put_all(2, 2);
        lose(GONE({4}, {5}));
        recover(2, RIGHT, GONE({4}, {5}));
        order(2, LEFT, GONE({4}, {5}));
        assert_int_equal(fleet_plan_count(&plan, NODE_FATE_RECOVERED), 2);
        fleet_run(fleet, ms);
        finished = ms > 0 && fleet_is_recovered(fleet, 2);
        fleet_stop(fleet, 1);
        fleet_start(fleet, 1);
        AWAIT(fleet_is_recovered(fleet, 2))
        expect_values((uint64_t[]){1, 2, 1, 1});
    }
}

// Regression: a survivor that had every row was refused, because it had missed a merge. Node 1 has
// neither entry of the merge, or only one of them.
static void test_a_survivor_that_missed_a_merge_brings_its_ranges_back(void **state) {
    (void)state;
    const uint64_t missed[] = {0, LEFT, RIGHT};
    for (uint32_t i = 0; i < 3; i++) {
        begin();
        fleet->nodes[1].deaf_to_shard = missed[i];
        if (i == 0) { stop(1); }
        merge(2, 3);
        put_all(2, 2);
        lose(GONE({4}, {5}));
        recover(2, LEFT, GONE({4}, {5}));
        assert_int_equal(fleet_plan_count(&plan, NODE_FATE_RECOVERED), 2);
        assert_int_not_equal(holder(2, 0)->id.v, holder(2, 3)->id.v);
        expect_values((uint64_t[]){1, 1, 1, 1});
        merge(2, 3);
        expect_values((uint64_t[]){9, 9, 9, 9});
    }
}

// The node restarts without what it has not flushed, and hears nobody at first.
static void crash_in_isolation(uint32_t node) {
    fleet_stop(fleet, node);
    fleet->nodes[node].side = 1;
    fleet_start(fleet, node);
    fleet_run(fleet, 4 * SECOND);
    fleet->nodes[node].side = 0;
    fleet->nodes[node].flushes = true;
}

// Regression: a survivor restarted with an old catalog, and removed the shard that it had revived.
static void test_an_unconfirmed_catalog_retires_nothing(void **state) {
    (void)state;
    begin();
    stop(1);
    merge(2, 3);
    lose(GONE({4}, {5}));
    fleet->nodes[1].flushes = false;
    order(2, LEFT, GONE({4}, {5}));
    AWAIT(replica_incarnation(fleet_replica(fleet, 1, LEFT)) >= SHARD_RECOVERY_LEAP)
    fleet_run(fleet, 2 * FLEET_STEP_MS);
    crash_in_isolation(1);
    AWAIT(fleet_is_recovered(fleet, 2))
    expect_values((uint64_t[]){1, 1, 1, 1});
}

// The survivor has two newer neighbors, and replays its cuts before it has the catalog back.
static void test_replayed_cuts_keep_the_route_to_a_neighbor(void **state) {
    (void)state;
    begin();
    stop(5);
    split(1);
    split(2);
    split(4);
    split(5);
    place(4, (uint32_t[]){2, 3, 6}, 0);
    place(1, (uint32_t[]){2, 3, 6}, 0);
    put_all(2, 2);
    lose(GONE({1}, {4}));
    recover(2, RIGHT, GONE({1}, {4}));
    fleet_run(fleet, 5 * SECOND);
    fleet->nodes[5].flushes = false;
    order(2, LEFT, GONE({1}, {4}));
    AWAIT(replica_incarnation(fleet_replica(fleet, 5, LEFT)) >= SHARD_RECOVERY_LEAP)
    fleet->nodes[5].side = 1;
    fleet_run(fleet, SECOND);
    crash_in_isolation(5);
    AWAIT(fleet_is_recovered(fleet, 2))
    expect_values((uint64_t[]){1, 2, 1, 1});
    OK(fleet_put(fleet, 5, key(4), 9));
}

// Regression: keys between a newer neighbor and the end of the keyspace were reported as recovered,
// and then erased.
static void test_a_cut_reaches_the_end_of_the_keyspace(void **state) {
    (void)state;
    begin();
    merge(2, 3);
    fleet_run(fleet, SECOND);
    stop(1);
    split(1);
    split(2);
    place(1, (uint32_t[]){2, 3, 6}, 0);
    put_all(2, 2);
    lose(GONE({4}, {5}));
    recover(2, LEFT, GONE({4}, {5}));
    expect_values((uint64_t[]){1, 2, 1, 1});
}

// Regression: the node's tombstone refused the recovered shard, which kept one voter forever.
static void test_a_merged_shard_returns_to_a_node_that_absorbed_it(void **state) {
    (void)state;
    begin();
    place(0, (uint32_t[]){1, 4, 6}, 0);
    place(3, (uint32_t[]){1, 4, 6}, 0);
    stop(1);
    merge(2, 3);
    place(0, (uint32_t[]){3, 4, 5}, 0);
    fleet_run(fleet, 2 * SECOND);
    lose(GONE({2}, {3}, {4}, {5}));
    recover(6, SHARD_CATALOG.v, GONE({2}, {3}, {4}, {5}));
    expect_values((uint64_t[]){1, 1, 1, 1});
}

// Regression: a survivor restarted with an old catalog, and resumed a move from before the
// recovery. The controller took the result for an operator's choice, and left it with one voter.
static void test_a_restarted_survivor_ignores_an_old_placement(void **state) {
    (void)state;
    begin();
    lose(GONE({1}, {4}));
    struct codec_writer w = fleet_writer(fleet);
    catalog_place_shard_encode(&w,
                               &(struct catalog_place_shard){
                                   {LEFT},
                                   holder(2, 0)->config_epoch,
                                   3,
                                   {{{4}, SHARD_VOTER}, {{5}, SHARD_VOTER}, {{6}, SHARD_VOTER}}});
    OK(fleet_order(fleet, 2));
    fleet_run(fleet, 3 * SECOND);
    fleet->nodes[5].flushes = false;
    OK(fleet_plan(fleet, 2, (struct shard_id){LEFT}, GONE({1}, {4}), &plan));
    fleet->nodes[6].side = 1;  // it keeps the old catalog too
    OK(fleet_confirm(fleet, &plan));
    AWAIT(replica_incarnation(fleet_replica(fleet, 5, LEFT)) >= SHARD_RECOVERY_LEAP)
    fleet->nodes[5].side = 2;
    fleet_run(fleet, SECOND);
    crash_in_isolation(5);
    assert_int_equal(replica_members(fleet_replica(fleet, 5, LEFT))->count, 1);
}

// Node 1 has LEFT from before a split, and a last write that it does not know to be committed.
// The read replica on node 6 has only the left half.
static void leave_a_donor(void) {
    begin();
    place(3, (uint32_t[]){2, 3, 6}, 0);
    place(0, (uint32_t[]){1, 4, 5}, 6);
    fleet->nodes[1].flushes = false;
    OK(fleet_put(fleet, 4, key(2), 3));
    stop(1);
    split(1);
    place(1, (uint32_t[]){1, 4, 5}, 0);
    put_all(2, 2);
    fleet_run(fleet, SECOND);
    fleet->nodes[1].flushes = true;
}

// Regression: a copy whose first key had a newer copy was removed, and its other keys were lost.
static void test_an_old_copy_donates_the_keys_that_only_it_has(void **state) {
    (void)state;
    for (uint32_t ms = 0; ms < 2 * SECOND; ms += 10 * FLEET_STEP_MS + 2 * ms) {
        leave_a_donor();
        lose(GONE({4}, {5}));
        fleet->nodes[1].flushes = false;
        order(2, LEFT, GONE({4}, {5}));
        assert_int_equal(fleet_plan_count(&plan, NODE_FATE_LOST), 0);
        fleet_run(fleet, ms);
        assert_false(fleet_is_recovered(fleet, 2));  // the donation is not durable yet
        crash_in_isolation(1);
        AWAIT(fleet_is_recovered(fleet, 2))
        expect_values((uint64_t[]){2, 1, 3, 2});
    }
}

// The new catalog tells node 1 both that LEFT has moved away, and that its copy is needed.
static void test_a_donor_outlasts_its_removal(void **state) {
    (void)state;
    leave_a_donor();
    place(0, (uint32_t[]){4, 6, 7}, 0);
    lose(GONE({2}, {3}, {4}, {5}));
    recover(6, SHARD_CATALOG.v, GONE({2}, {3}, {4}, {5}));
    assert_int_equal(fleet_plan_range(&plan, key(0))->fate, NODE_FATE_INTACT);
    expect_values((uint64_t[]){2, 1, 3, 2});
}

// RIGHT was merged away, and the union has split again within the range that RIGHT had.
static void test_a_merged_shard_donates_its_keys(void **state) {
    (void)state;
    begin();
    stop(1);
    merge(2, 3);
    split(3);
    place(0, (uint32_t[]){4, 6, 7}, 0);
    put_all(2, 2);
    lose(GONE({2}, {3}, {4}, {5}));
    recover(6, SHARD_CATALOG.v, GONE({2}, {3}, {4}, {5}));
    expect_values((uint64_t[]){2, 2, 2, 1});
    AWAIT(fleet_replica(fleet, 1, RIGHT) == NULL)
}

// Regression: a returning node learned that its shard had moved, and removed the last copy.
static void test_a_returning_node_keeps_the_last_copy(void **state) {
    (void)state;
    begin();
    stop(1);
    place(0, (uint32_t[]){4, 5, 6}, 0);
    place(3, (uint32_t[]){2, 3, 7}, 0);
    put_all(2, 2);
    lose(GONE({4}, {5}, {6}));
    assert_null(fleet_replica(fleet, 1, RIGHT));
    crash_in_isolation(1);
    fleet_run(fleet, 3 * SECOND);
    recover(2, LEFT, GONE({4}, {5}, {6}));
    expect_values((uint64_t[]){1, 1, 1, 2});
}

// Node 1 returns with both original shards. Only key 3 is lost, in a shard that it has never seen.
static void lose_the_end_of_a_union(void) {
    begin();
    stop(1);
    merge(2, 3);
    split(3);
    place(0, (uint32_t[]){2, 3, 7}, 0);
    place(3, (uint32_t[]){4, 5, 6}, 0);
    put_all(2, 2);
    lose(GONE({4}, {5}, {6}));
}

// Regression: a returning node retired a merged shard that was the last copy of some keys.
static void test_a_returning_node_keeps_a_merged_shard(void **state) {
    (void)state;
    lose_the_end_of_a_union();
    recover(2, holder(2, 3)->id.v, GONE({4}, {5}, {6}));
    expect_values((uint64_t[]){2, 2, 2, 1});
}

// The half that has a quorum moves away, and the other keeps node 1 as a member.
static void lose_a_right_half(void) {
    begin();
    stop(1);
    split(1);
    place(0, (uint32_t[]){2, 3, 7}, 0);
    place(3, (uint32_t[]){2, 3, 7}, 0);
    put_all(2, 2);
    lose(GONE({4}, {5}));
}

// Regression: the removal of the left half took the last copy of the right half with it.
static void test_a_returning_node_keeps_a_lost_half(void **state) {
    (void)state;
    lose_a_right_half();
    struct node_ready ready = {0};
    node_ready_advance(&ready, fleet->nodes[1].core);
    assert_int_equal(ready.step, NODE_READY);
    const struct command_snapshot any = {.consistency = COMMAND_ANY};
    assert_int_equal(fleet_get_at(fleet, 1, key(0), any), 2);
    recover(2, holder(2, 1)->id.v, GONE({4}, {5}));
    expect_values((uint64_t[]){2, 1, 1, 2});
}

static void test_a_kept_copy_is_removed_when_the_quorum_returns(void **state) {
    (void)state;
    lose_a_right_half();
    lose(GONE({5}));
    AWAIT(fleet_replica(fleet, 1, LEFT) == NULL)
    expect_values((uint64_t[]){2, 2, 2, 2});
    lose_the_end_of_a_union();
    lose(GONE({5}));
    AWAIT(fleet_replica(fleet, 1, RIGHT) == NULL)
}

// The shard of key 3 needs node 1 for its quorum. There, RIGHT waits for LEFT, which is lost.
static void test_a_kept_copy_blocks_no_quorum(void **state) {
    (void)state;
    begin();
    stop(1);
    merge(2, 3);
    split(3);
    place(0, (uint32_t[]){5, 6, 7}, 0);
    lose(GONE({5}, {6}, {7}));
    OK(fleet_put(fleet, 2, key(3), 2));
}

static void on_commit(struct router_call *call, const struct router_result *result) {
    (void)call, (void)result;
}

// Node 1 has prepared a transaction with a key in the part that it has to drop.
static void test_an_old_copy_aborts_what_it_has_prepared(void **state) {
    (void)state;
    static struct router_call call;
    const uint64_t value = 2;
    const struct command_mutation puts[] = {
        {.kind = COMMAND_PUT, .key = key(2), .value = slice_make(&value, sizeof(value))},
        {.kind = COMMAND_PUT, .key = key(3), .value = slice_make(&value, sizeof(value))}};
    begin();
    struct codec_writer w = fleet_writer(fleet);
    command_commit_encode(
        &w, &(struct command_commit){.txn = {{[15] = 1}}, .mutation_count = 2, .mutations = puts});
    call = (struct router_call){COMMAND_COMMIT,
                                key(2),
                                key(3),
                                .payload = buf_slice(&fleet->payload),
                                .deadline_ns = fleet->now_ns + CALL_NS,
                                .done = on_commit};
    gateway_start(node_core_gateway(fleet->nodes[2].core), &call);
    fleet->nodes[2].touched = true;
    AWAIT(lock_table_count(
              apply_locks(node_core_apply(fleet->nodes[4].core), (struct shard_id){LEFT})) > 0)
    stop(1);
    split(1);
    split(2);
    place(1, (uint32_t[]){2, 3, 6}, 0);
    place(3, (uint32_t[]){2, 3, 6}, 0);
    lose(GONE({4}, {5}));
    recover(2, LEFT, GONE({4}, {5}));
    expect_values((uint64_t[]){1, 1, 1, 2});
}

// --- The cluster ---

// Regression: all survivors but one had to be stopped, which lost the shards that only they had.
// LEFT keeps its quorum, and only a read replica has RIGHT. Any survivor can give the order.
static void test_a_rebuild_keeps_every_survivor(void **state) {
    (void)state;
    for (uint32_t i = 0; i < 4; i++) {
        const uint32_t through = i % 2 == 0 ? 1 : 6;
        begin();
        place(0, (uint32_t[]){4, 6, 7}, 0);
        place(3, (uint32_t[]){2, 4, 5}, 7);
        put_all(2, 2);
        fleet_run(fleet, 2 * SECOND);
        const struct catalog_gone *gone =
            i < 3 ? GONE({2}, {3}, {4}, {5}) : GONE({1}, {2}, {3}, {4}, {5});
        lose(gone);
        order(through, SHARD_CATALOG.v, gone);
        assert_int_equal(fleet_plan_range(&plan, key(0))->fate, NODE_FATE_INTACT);
        assert_int_equal(fleet_plan_range(&plan, key(3))->copy->node.v, 7);
        AWAIT(fleet_is_recovered(fleet, through))
        assert_null(holder(through, 0)->recovery);
        if (i == 3) { assert_int_not_equal(fleet_join(fleet, through), 0); }
        expect_values((uint64_t[]){2, 2, 2, 2});
    }
}

// Node 6 has no replica of the catalog, so it begins a log of its own.
static void test_a_new_log_outlasts_a_crash_at_any_step(void **state) {
    (void)state;
    for (uint32_t ms = 0; ms < 1500; ms += 2 * FLEET_STEP_MS + ms) {
        begin();
        lose(GONE({1}, {2}, {3}, {4}));
        order(6, SHARD_CATALOG.v, GONE({1}, {2}, {3}, {4}));
        fleet_run(fleet, ms);
        stop(6);
        fleet_start(fleet, 6);
        AWAIT(fleet_is_recovered(fleet, 6))
        expect_values((uint64_t[]){1, 1, 1, 1});
    }
}

static bool has_keyspace(uint32_t node, const char *name) {
    return catalog_keyspace_by_name(fleet_catalog(fleet, node), slice_from_string(name)) != NULL;
}

static enum status create_through(uint32_t node, const char *name) {
    struct catalog_create_keyspace command = {.shard_count = 1};
    struct codec_writer w = fleet_writer(fleet);
    memcpy(command.name, name, strlen(name));
    catalog_create_keyspace_encode(&w, &command);
    return fleet_order(fleet, node);
}

// Node 1 is the only voter left, but it was down while node 6 heard of a new keyspace.
static void test_a_rebuild_takes_the_newest_catalog(void **state) {
    (void)state;
    begin();
    stop(1);
    OK(create_through(2, "late"));
    fleet_run(fleet, SECOND);
    lose(GONE({2}, {3}));
    assert_false(has_keyspace(1, "late"));
    recover(1, SHARD_CATALOG.v, GONE({2}, {3}));
    assert_true(has_keyspace(1, "late"));
    expect_values((uint64_t[]){1, 1, 1, 1});
}

// Node 2 led the catalog alone for a moment. Its log ends in changes that were overruled, and that
// give it the highest version. Node 6 has the committed change instead, and must still follow.
static void test_a_rebuilt_catalog_replaces_every_copy(void **state) {
    (void)state;
    static struct router_call calls[8];
    begin();
    fleet->nodes[2].side = 1;
    struct codec_writer w = fleet_writer(fleet);
    catalog_create_keyspace_encode(&w,
                                   &(struct catalog_create_keyspace){"alone", .shard_count = 1});
    const struct slice take_id = SLICE_LITERAL("\x20");
    for (uint32_t i = 0; i < 8; i++) {
        calls[i] = (struct router_call){COMMAND_CATALOG,
                                        .payload = i == 0 ? buf_slice(&fleet->payload) : take_id,
                                        .deadline_ns = fleet->now_ns + CALL_NS, .done = on_commit};
        router_start(node_core_router(fleet->nodes[2].core), &calls[i]);
    }
    fleet->nodes[2].touched = true;
    fleet_run(fleet, 4 * SECOND);
    OK(create_through(1, "agreed"));
    AWAIT(has_keyspace(6, "agreed"))
    fleet_stop(fleet, 1);
    fleet_stop(fleet, 3);
    fleet_run(fleet, SECOND);
    fleet->nodes[2].side = 0;
    fleet_run(fleet, 4 * SECOND);
    recover(2, SHARD_CATALOG.v, GONE({1}, {3}));
    AWAIT(catalog_digest(fleet_catalog(fleet, 6)) == catalog_digest(fleet_catalog(fleet, 2)))
}

// The newest catalog says that LEFT has left node 1, which has the last copy and has not heard so.
static void test_a_replica_that_has_moved_away_is_kept(void **state) {
    (void)state;
    begin();
    stop(1);
    place(0, (uint32_t[]){3, 4, 5}, 0);
    fleet_run(fleet, SECOND);
    lose(GONE({2}, {3}, {4}, {5}));
    recover(6, SHARD_CATALOG.v, GONE({2}, {3}, {4}, {5}));
    expect_values((uint64_t[]){1, 1, 1, 1});
}

// Node 1 has missed a merge. The survivor of the union fails before it has carried out its order.
static void test_an_older_copy_is_kept_until_the_survivor_reports(void **state) {
    (void)state;
    begin();
    place(0, (uint32_t[]){4, 5, 6}, 0);
    AWAIT(fleet_replica(fleet, 1, LEFT) == NULL)
    stop(1);
    merge(2, 3);
    put_all(2, 2);
    lose(GONE({2}, {3}, {4}, {5}));
    order(7, SHARD_CATALOG.v, GONE({2}, {3}, {4}, {5}));
    lose(GONE({2}, {3}, {4}, {5}, {6}));
    recover(7, LEFT, GONE({6}));
    assert_int_equal(fleet_get(fleet, 7, key(3)), 1);
}

static void test_only_one_survivor_rebuilds(void **state) {
    (void)state;
    static struct fleet_plan other;
    begin();
    lose(GONE({2}, {3}));
    fleet_plan_start(fleet, 6, SHARD_CATALOG, GONE({2}, {3}), &other);
    const enum status st = fleet_plan(fleet, 1, SHARD_CATALOG, GONE({2}, {3}), &plan);
    AWAIT(other.ended)
    fleet_plan_deinit(&other);
    assert_false(st == STATUS_OK && other.result.status == STATUS_OK);
    recover(6, SHARD_CATALOG.v, GONE({2}, {3}));
    assert_int_equal(fleet_plan(fleet, 1, SHARD_CATALOG, GONE({2}, {3}), &plan),
                     STATUS_FAILED_PRECONDITION);
    assert_non_null(strstr(plan.result.message, "has its quorum"));
}

// Node 6 loses its plan in a crash, and node 7 fails before it can plan again.
static void test_an_order_that_waits_for_a_failed_survivor_is_replaced(void **state) {
    (void)state;
    begin();
    lose(GONE({2}, {3}));
    order(6, SHARD_CATALOG.v, GONE({2}, {3}));
    fleet_stop(fleet, 6);
    lose(GONE({2}, {3}, {7}));
    assert_false(fleet_is_recovered(fleet, 6));
    recover(6, SHARD_CATALOG.v, GONE({2}, {3}, {7}));
    expect_values((uint64_t[]){1, 1, 1, 1});
}

// Regression: a survivor that crashed before a flush served old rows, and none of a new keyspace.
static void test_a_restarted_survivor_applies_its_log(void **state) {
    (void)state;
    begin();
    fleet->nodes[1].flushes = false;
    OK(create_through(2, "late"));
    put_all(2, 2);
    OK(create_through(2, "later"));
    put_all(2, 3);
    fleet_stop(fleet, 1);
    lose(GONE({2}, {3}, {4}, {5}, {6}, {7}));
    assert_true(has_keyspace(1, "late"));
    struct mvcc_version version;
    OK(mvcc_read(apply_reader(node_core_apply(fleet->nodes[1].core)), key(3), HLC_MAX, &version));
    assert_in_range(codec_load_u64(version.value.data), 2, 3);
}

static void test_the_region_of_the_catalog_is_named(void **state) {
    (void)state;
    fleet = fleet_create(1);
    fleet->region_size = 2;
    set(1, CATALOG_KEY_CATALOG_GROW_AFTER_MS, SECOND);
    assert_null(node_survey_catalog_region(fleet_catalog(fleet, 1)));
    assert_int_equal(fleet_join(fleet, 1), 2);
    assert_int_equal(fleet_join(fleet, 1), 3);
    AWAIT(node_survey_catalog_region(fleet_catalog(fleet, 1)) != NULL)
    assert_string_equal(node_survey_catalog_region(fleet_catalog(fleet, 1)), "r0");
    assert_int_equal(fleet_join(fleet, 1), 4);
    assert_int_equal(fleet_join(fleet, 1), 5);
    AWAIT(node_survey_catalog_region(fleet_catalog(fleet, 1)) == NULL)
}

int main(void) {
    log_set_level(LOG_LEVEL_ERROR);
#define TEST(name) cmocka_unit_test_teardown(name, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_a_survivor_that_missed_splits_brings_its_range_back),
        TEST(test_a_copy_is_complete_until_its_last_applied_write),
        TEST(test_an_old_copy_yields_to_a_newer_neighbor),
        TEST(test_a_survivor_that_missed_a_merge_brings_its_ranges_back),
        TEST(test_an_unconfirmed_catalog_retires_nothing),
        TEST(test_replayed_cuts_keep_the_route_to_a_neighbor),
        TEST(test_a_cut_reaches_the_end_of_the_keyspace),
        TEST(test_a_merged_shard_returns_to_a_node_that_absorbed_it),
        TEST(test_a_restarted_survivor_ignores_an_old_placement),
        TEST(test_an_old_copy_donates_the_keys_that_only_it_has),
        TEST(test_a_donor_outlasts_its_removal),
        TEST(test_a_merged_shard_donates_its_keys),
        TEST(test_a_returning_node_keeps_the_last_copy),
        TEST(test_a_returning_node_keeps_a_merged_shard),
        TEST(test_a_returning_node_keeps_a_lost_half),
        TEST(test_a_kept_copy_is_removed_when_the_quorum_returns),
        TEST(test_a_kept_copy_blocks_no_quorum),
        TEST(test_an_old_copy_aborts_what_it_has_prepared),
        TEST(test_a_rebuild_keeps_every_survivor),
        TEST(test_a_new_log_outlasts_a_crash_at_any_step),
        TEST(test_a_rebuild_takes_the_newest_catalog),
        TEST(test_a_rebuilt_catalog_replaces_every_copy),
        TEST(test_a_replica_that_has_moved_away_is_kept),
        TEST(test_an_older_copy_is_kept_until_the_survivor_reports),
        TEST(test_only_one_survivor_rebuilds),
        TEST(test_an_order_that_waits_for_a_failed_survivor_is_replaced),
        TEST(test_a_restarted_survivor_applies_its_log),
        TEST(test_the_region_of_the_catalog_is_named),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
