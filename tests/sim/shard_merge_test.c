// SPDX-License-Identifier: Apache-2.0
// The shard RIGHT merges into LEFT while nodes crash, lag and lose messages. Node 1 leads LEFT and
// the catalog, and node 2 leads RIGHT.
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/catalog/catalog_settings.h"
#include "controlplane/node/node_data_repair.h"
#include "controlplane/node/node_split.h"
#include "dataplane/base/mark.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_merge.h"
#include "tests/sim/fleet.h"
#include "txn/fence/fence.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#define KEY(text) SLICE_LITERAL("\0\0\0\1" text)
#define LOW       KEY("a")
#define MIDDLE    KEY("m")
#define BOUNDARY  KEY("\x80\0")
#define HIGH      KEY("\xf0")
#define MS        UINT64_C(1000000)
#define AWAIT(condition)                                               \
    for (uint32_t waited = 0; !(condition); waited += FLEET_STEP_MS) { \
        assert_true(waited < 20 * SECOND);                             \
        fleet_run(fleet, FLEET_STEP_MS);                               \
    }
enum { LEFT = CATALOG_FIRST_DATA_SHARD, RIGHT, THIRD, SECOND = 1000 };

static struct fleet *fleet;
static bool split_may_time_out;

static struct replica_frontiers frontiers(uint32_t node, uint64_t shard) {
    struct replica_frontiers f = {0};
    if (fleet_replica(fleet, node, shard) != NULL) {
        replica_frontiers(fleet_replica(fleet, node, shard), &f);
    }
    return f;
}

static uint64_t left_epoch(uint32_t node) {
    return frontiers(node, LEFT).applied > 0
               ? replica_descriptor(fleet_replica(fleet, node, LEFT))->epoch
               : 0;
}

static bool has_ceded(uint32_t node) {
    return fleet_replica(fleet, node, RIGHT) != NULL &&
           replica_is_ceded(fleet_replica(fleet, node, RIGHT));
}

static bool is_reported(uint32_t node) {
    return catalog_absorbed(fleet_catalog(fleet, node), (struct shard_id){RIGHT}) != NULL;
}

static void lead(uint64_t shard, uint32_t node) {
    for (uint32_t id = 1; id <= 3; id++) {
        if (id == node || frontiers(id, shard).role != RAFT_LEADER) { continue; }
        assert_int_equal(replica_transfer(fleet_replica(fleet, id, shard), (struct node_id){node}),
                         STATUS_OK);
    }
    AWAIT(replica_is_ready(fleet_replica(fleet, node, shard)))
}

static void put_both(uint32_t through, uint64_t value) {
    assert_int_equal(fleet_put(fleet, through, LOW, value), STATUS_OK);
    assert_int_equal(fleet_put(fleet, through, HIGH, value), STATUS_OK);
}

static void expect_both(uint32_t through, uint64_t value) {
    assert_int_equal(fleet_get(fleet, through, LOW), value);
    assert_int_equal(fleet_get(fleet, through, HIGH), value);
}

static void plan_merge(void) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_plan_merge_encode(&w, (struct shard_id){RIGHT}, 1);
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
}

static void merge(void) {
    plan_merge();
    AWAIT(is_reported(1))
}

static void on_proposed(struct replica_proposal *proposal,
                        const struct replica_proposal_result *result) {
    (void)proposal, (void)result;
}

// Skips the checks, like a CEDE that has passed them and is then delayed.
static void propose_cede(void) {
    static struct replica_proposal proposal;
    proposal = (struct replica_proposal){.done = on_proposed};
    assert_int_equal(replica_propose_cede(fleet_replica(fleet, 2, RIGHT), HLC_ZERO, &proposal),
                     STATUS_OK);
    fleet->nodes[2].touched = true;
}

static void on_split(struct node_split_call *call, enum status status,
                     const struct command_split *answer, struct slice text) {
    (void)call, (void)answer, (void)text;
    assert_true(status == STATUS_OK || split_may_time_out);
}

static void start_split(struct slice key, bool may_time_out) {
    static struct node_split_call call;
    call =
        (struct node_split_call){key, .deadline_ns = fleet->now_ns + 3000 * MS, .done = on_split};
    split_may_time_out = may_time_out;
    node_core_split(fleet->nodes[1].core, &call);
}

static void split_again(void) {
    start_split(BOUNDARY, false);
    AWAIT(catalog_shard(fleet_catalog(fleet, 1), (struct shard_id){THIRD}) != NULL)
}

static void set_flushes(bool flushes) {
    for (uint32_t id = 1; id <= 3; id++) {
        fleet->nodes[id].flushes = flushes;
    }
}

static void crash_all(void) {
    for (uint32_t id = 1; id <= 3; id++) {
        fleet_stop(fleet, id);
        fleet_start(fleet, id);
    }
}

// A node that falls behind in LEFT then needs a snapshot.
static void trim_eagerly(void) {
    fleet_stop(fleet, 1);
    fleet->trim_lag_max = 1;
    fleet_start(fleet, 1);
    fleet_run(fleet, 3 * SECOND);
    lead(LEFT, 1);
    lead(SHARD_CATALOG.v, 1);
}

static bool has_right_log(uint32_t node) {
    const struct log_store *log = raftlog_store(fleet->nodes[node].log);
    struct log_bounds bounds = {0};
    assert_int_equal(log->bounds(log->ctx, (struct shard_id){RIGHT}, &bounds), STATUS_OK);
    return bounds.last_index > 0;
}

// Each node serves both keys from its own store, and keeps nothing of the right shard.
static void expect_merged(uint64_t epoch, uint64_t value) {
    set_flushes(true);
    for (uint32_t id = 1; id <= 3; id++) {
        AWAIT(left_epoch(id) == epoch && !has_right_log(id) && is_reported(id))
        assert_false(
            apply_has_state(node_core_apply(fleet->nodes[id].core), (struct shard_id){RIGHT}));
    }
    fleet_run(fleet, 3 * SECOND);
    for (uint32_t id = 1; id <= 3; id++) {
        lead(LEFT, id);
        if (epoch > 2) { lead(THIRD, id); }
        expect_both(id, value);
    }
}

static int setup(void **state) {
    (void)state;
    mark_reset_all();
    fleet = fleet_create(3);
    struct codec_writer w = fleet_writer(fleet);
    catalog_set_encode(
        &w, &(struct catalog_set){2, {{CATALOG_KEY_LEADERS, 0}, {CATALOG_KEY_BALANCE, 0}}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    assert_int_equal(fleet_keyspace(fleet, "some", 2), STATUS_OK);
    put_both(1, 1);
    lead(SHARD_CATALOG.v, 1);
    lead(LEFT, 1);
    lead(RIGHT, 2);
    fleet_run(fleet, SECOND);
    assert_true(slice_equal(bytes_slice(replica_descriptor(fleet_replica(fleet, 1, RIGHT))->start),
                            BOUNDARY));
    return 0;
}

static int teardown(void **state) {
    (void)state;
    fleet_destroy(fleet);
    return 0;
}

// --- Requests ---

static void test_writes_go_on_through_a_merge(void **state) {
    (void)state;
    plan_merge();
    uint64_t value = 1;
    while (!is_reported(3)) {
        assert_true(++value < 200);
        put_both(3, value);
    }
    expect_merged(2, value);
    assert_int_equal(mark_count("replica.absorb.stuck"), 0);
}

// Regression: a left shard that had never split lost the outcomes of the right one.
static void test_a_retry_is_recognized_after_a_merge(void **state) {
    (void)state;
    put_both(1, 2);
    merge();
    fleet->txn_count = 0;
    put_both(1, 1);
    expect_merged(2, 2);
}

static void test_a_leader_serves_nothing_from_its_cede_on(void **state) {
    (void)state;
    struct replica *right = fleet_replica(fleet, 2, RIGHT);
    fleet->nodes[2].deaf_to_shard = LEFT;
    propose_cede();
    assert_int_equal(replica_read_begin(right, &(struct replica_read){0}), STATUS_UNAVAILABLE);
    AWAIT(is_reported(1))
    put_both(1, 2);
    assert_int_equal(replica_read_begin(right, &(struct replica_read){0}), STATUS_UNAVAILABLE);
    assert_true(
        hlc_before(frontiers(2, RIGHT).closed,
                   apply_latest(node_core_apply(fleet->nodes[2].core), (struct shard_id){RIGHT})));
}

static void test_the_union_writes_above_the_cede(void **state) {
    (void)state;
    static struct replica_proposal proposal = {.done = on_proposed};
    fleet->nodes[1].deaf_to_shard = RIGHT;
    propose_cede();
    AWAIT(has_ceded(2))
    // As if node 1 had loaded the ceded replica from a store that is ahead of its clock.
    const struct hlc_ts ceded = hlc_from_wall(fleet_true_time_us(fleet) + 500000);
    assert_int_equal(replica_propose_absorb(fleet_replica(fleet, 1, LEFT),
                                            fleet_replica(fleet, 2, RIGHT), ceded, HLC_ZERO,
                                            &proposal),
                     STATUS_OK);
    AWAIT(left_epoch(2) == 2)
    assert_true(hlc_before(
        ceded, apply_latest(node_core_apply(fleet->nodes[2].core), (struct shard_id){LEFT})));
}

static void test_no_shard_cedes_to_a_neighbor_without_a_quorum(void **state) {
    (void)state;
    fleet->nodes[2].deaf_to_shard = fleet->nodes[3].deaf_to_shard = LEFT;
    fleet_run(fleet, 3 * SECOND);
    plan_merge();
    fleet_run(fleet, 3 * SECOND);
    assert_int_equal(fleet_put(fleet, 3, HIGH, 1), STATUS_OK);
    fleet->nodes[2].deaf_to_shard = fleet->nodes[3].deaf_to_shard = 0;
    expect_merged(2, 1);
}

// Nobody resolves the transaction before recovery does, after half a second.
static void test_a_drain_that_timed_out_gets_longer(void **state) {
    (void)state;
    const struct slice anchors[] = {HIGH, LOW};
    const struct txn_id txn = {{0xff}};
    struct buf part;
    buf_init(&part, 1024);
    struct codec_writer w = codec_rewrite(&part);
    command_commit_encode(&w, &(struct command_commit){.txn = txn,
                                                       .mutation_count = 1,
                                                       .mutations = &(struct command_mutation){
                                                           .kind = COMMAND_DELETE, .key = HIGH}});
    w = fleet_writer(fleet);
    command_prepare_encode(
        &w, &(struct command_prepare){.txn = txn,
                                      .attempt = {1, 1},
                                      .begin = hlc_from_wall(fleet_true_time_us(fleet)),
                                      .participant_count = 2,
                                      .participants = anchors,
                                      .part = buf_slice(&part)});
    buf_deinit(&part);
    assert_int_equal(fleet_call(fleet, 2, COMMAND_PREPARE, HIGH), STATUS_OK);
    assert_int_equal(fleet_put(fleet, 1, LOW, 1), STATUS_OK);
    plan_merge();
    AWAIT(catalog_shard(fleet_catalog(fleet, 2), (struct shard_id){RIGHT})->merge !=
          SHARD_MERGE_NONE)
    w = fleet_writer(fleet);
    codec_put_u8(&w, 4);
    assert_int_equal(fleet_call(fleet, 2, COMMAND_CEDE, HIGH), STATUS_OK);
    expect_merged(2, 1);
}

// --- Crashes ---

static void test_all_nodes_crash_at_any_step(void **state) {
    (void)state;
    uint32_t merged = 0;
    for (uint32_t step = 0; step < 16; step++) {
        set_flushes(false);
        put_both(1, 2);
        plan_merge();
        AWAIT(replica_has_merge_ahead(fleet_replica(fleet, 2, RIGHT)))
        fleet_run(fleet, step * FLEET_STEP_MS);
        merged += is_reported(1);
        crash_all();
        expect_merged(2, 2);
        assert_int_equal(teardown(NULL) + setup(NULL), 0);
    }
    assert_in_range(merged, 1, 14);
}

// Node 3 flushes a catalog that shows the merge, and perhaps a split, before it hears of either.
static void lag_behind_the_catalog(bool splits) {
    fleet->nodes[3].deaf_to_shard = LEFT;
    merge();
    if (splits) { split_again(); }
    put_both(1, 2);
    fleet_run(fleet, 2 * SECOND);
    fleet_stop(fleet, 3);
    fleet_start(fleet, 3);
    fleet_run(fleet, 2 * SECOND);
    fleet->nodes[3].deaf_to_shard = 0;
    expect_merged(splits ? 3 : 2, 2);
    assert_int_equal(fleet->sent[PEER_SNAPSHOT], 0);
}

static void test_a_lagging_node_keeps_the_right_replica(void **state) {
    (void)state;
    lag_behind_the_catalog(false);
}

static void test_a_lagging_node_replays_a_merge_and_a_split(void **state) {
    (void)state;
    lag_behind_the_catalog(true);
}

static void test_an_absorb_proves_the_cede_committed(void **state) {
    (void)state;
    propose_cede();
    AWAIT(replica_has_merge_ahead(fleet_replica(fleet, 3, RIGHT)))
    fleet->nodes[3].deaf_to = 2;
    AWAIT(left_epoch(3) == 2)
    assert_int_equal(fleet->sent[PEER_SNAPSHOT], 0);
}

// Node 3 has other entries at the CEDE's index, from an earlier term.
static void test_an_absorb_commits_no_other_entry(void **state) {
    (void)state;
    lead(RIGHT, 3);
    fleet->nodes[3].side = 1;
    static struct replica_proposal proposals[8];
    for (size_t i = 0; i < 8; i++) {
        proposals[i] = (struct replica_proposal){
            .payload = SLICE_LITERAL("lost"), .shard_epoch = 1, .done = on_proposed};
        assert_int_equal(replica_propose(fleet_replica(fleet, 3, RIGHT), &proposals[i]), STATUS_OK);
    }
    fleet_run(fleet, 3 * SECOND);
    merge();
    fleet->nodes[3].side = 0;
    AWAIT(mark_count("replica.absorb.stuck") > 0)
    assert_in_range(frontiers(3, RIGHT).commit, 1, proposals[0].index - 1);
    expect_merged(2, 1);
}

// --- Snapshots ---

static void test_a_node_that_missed_the_cede_gets_the_union(void **state) {
    (void)state;
    fleet_stop(fleet, 3);
    put_both(1, 2);
    merge();
    fleet_start(fleet, 3);
    expect_merged(2, 2);
    assert_int_equal(mark_count("replica.snapshot.evicts"), 1);
}

// Node 3 then leads a left shard that ends where its stale, ceded replica starts.
static void test_a_shard_is_absorbed_only_once(void **state) {
    (void)state;
    trim_eagerly();
    fleet->nodes[3].deaf_to_shard = LEFT;
    propose_cede();
    AWAIT(has_ceded(3))
    fleet->nodes[3].side = 1;
    fleet_run(fleet, 2 * SECOND);
    split_again();
    put_both(1, 2);
    fleet_run(fleet, 2 * SECOND);
    fleet->nodes[3].deaf_to_shard = SHARD_CATALOG.v;
    fleet->nodes[3].side = 0;
    AWAIT(left_epoch(3) == 3)
    fleet_run(fleet, SECOND);
    assert_true(has_ceded(3));
    lead(LEFT, 3);
    fleet_run(fleet, SECOND);
    fleet->nodes[3].deaf_to_shard = 0;
    expect_merged(3, 2);
    assert_int_equal(mark_count("node.retires_absorbed"), 1);
}

// Node 3 has the ABSORB but not the CEDE, node 2 has the reverse, and node 1 dies.
static void test_two_survivors_complete_a_merge_together(void **state) {
    (void)state;
    fleet->nodes[3].deaf_to_shard = RIGHT;
    fleet->nodes[2].deaf_to_shard = LEFT;
    propose_cede();
    AWAIT(frontiers(3, LEFT).health == RAFT_HOLLOW)
    fleet_stop(fleet, 1);
    fleet_run(fleet, 100);
    fleet->nodes[2].deaf_to_shard = 0;
    AWAIT(left_epoch(2) == 2 && left_epoch(3) == 2)
    expect_both(3, 1);
}

// The merge was canceled, and the left shard has moved, but the CEDE commits after all.
static void test_a_ceded_shard_follows_its_neighbor_first(void **state) {
    (void)state;
    assert_int_equal(fleet_join(fleet, 1), 4);
    assert_int_equal(fleet_join(fleet, 1), 5);
    struct codec_writer w = fleet_writer(fleet);
    catalog_place_shard_encode(
        &w, &(struct catalog_place_shard){
                {LEFT}, 1, 3, {{{1}, SHARD_VOTER}, {{4}, SHARD_VOTER}, {{5}, SHARD_VOTER}}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    AWAIT(fleet_replica(fleet, 2, LEFT) == NULL)
    propose_cede();
    AWAIT(left_epoch(1) == 2)
    fleet_stop(fleet, 1);
    fleet_run(fleet, 2 * SECOND);
    expect_both(4, 1);
}

static void ignore_wake(void *ctx) {
    (void)ctx;
}

static bool is_fenced(uint64_t shard) {
    struct command_space space;
    apply_space(node_core_apply(fleet->nodes[1].core), (struct shard_id){shard}, &space);
    return space.held.fence.raised;
}

// The job starts with the two shards of before the merge.
static void test_a_restore_reopens_the_first_shard_last(void **state) {
    (void)state;
    struct fence_job *job = fence_create(&(struct fence_config){
        .router = node_core_router(fleet->nodes[1].core),
        .map = catalog_shard_map(fleet_catalog(fleet, 1)),
        .keyspace = 1,
        .goal = FENCE_LIFT,
        .order = {.restore = {.id = 7}, .decision = COMMAND_FENCE_ABORT},
        .deadline_ns = fleet->now_ns + 60000 * MS,
        .wake = ignore_wake,
    });
    merge();
    struct node_split_call split = {HIGH, .deadline_ns = fleet->now_ns + 3000 * MS,
                                    .done = on_split};
    node_core_split(fleet->nodes[1].core, &split);
    fleet_run(fleet, 4 * SECOND);
    for (bool was_fenced = false; fence_step(job) == NULL; was_fenced = is_fenced(THIRD)) {
        fleet->nodes[1].touched = true;
        fleet_run(fleet, SECOND);
        assert_true(is_fenced(LEFT) || !was_fenced);
    }
    fence_destroy(job);
    put_both(1, 2);
}

// Regression: the reply to a split was lost, and its retry came after the halves had merged.
static void test_a_late_split_cannot_reuse_an_id(void **state) {
    (void)state;
    merge();
    expect_merged(2, 1);
    struct codec_writer w = fleet_writer(fleet);
    command_split_encode(&w, &(struct command_split){{RIGHT}, .key = BOUNDARY});
    assert_int_equal(fleet_call(fleet, 1, COMMAND_SPLIT, BOUNDARY), STATUS_FAILED_PRECONDITION);
    expect_both(1, 1);
}

// Regression: the union moved to a node that had its whole log, but not the right shard.
static void test_the_last_copies_of_a_union_are_not_removed(void **state) {
    (void)state;
    fleet->nodes[3].deaf_to_shard = RIGHT;
    fleet->nodes[3].flushes = false;  // so no snapshot completes
    propose_cede();
    AWAIT(is_reported(1))
    struct codec_writer w = fleet_writer(fleet);
    catalog_place_shard_encode(&w,
                               &(struct catalog_place_shard){{LEFT}, 1, 1, {{{3}, SHARD_VOTER}}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    for (int i = 0; i < 100; i++) {
        fleet_run(fleet, 100);
        assert_int_equal(frontiers(1, LEFT).role, RAFT_LEADER);
    }
    fleet_stop(fleet, 3);
    fleet->nodes[3].flushes = true;
    fleet_start(fleet, 3);
    AWAIT(fleet_replica(fleet, 1, LEFT) == NULL)
    expect_both(3, 1);
}

static void test_a_snapshot_receiver_with_the_longest_log_blocks_no_election(void **state) {
    (void)state;
    fleet->nodes[3].deaf_to_shard = RIGHT;
    fleet->nodes[3].flushes = false;  // so no snapshot completes
    propose_cede();
    AWAIT(frontiers(3, LEFT).snapshot_in)
    fleet->nodes[2].deaf_to = 1;
    put_both(1, 2);
    fleet_stop(fleet, 1);
    AWAIT(replica_is_ready(fleet_replica(fleet, 2, LEFT)))
    expect_both(3, 2);
}

static bool is_not_raft(enum peer_message_type type, struct slice body) {
    (void)body;
    return type != PEER_RAFT;
}

// Node 3 awaits a snapshot, and gets the longest log after node 1's liveness lease has expired.
static void test_a_late_append_from_a_dead_leader_blocks_no_election(void **state) {
    (void)state;
    fleet->nodes[3].deaf_to_shard = RIGHT;
    propose_cede();
    AWAIT(frontiers(3, LEFT).health == RAFT_HOLLOW)
    fleet_stop(fleet, 2);
    static struct replica_proposal late;
    late = (struct replica_proposal){
        .payload = SLICE_LITERAL("late"), .shard_epoch = 2, .done = on_proposed};
    assert_int_equal(replica_propose(fleet_replica(fleet, 1, LEFT), &late), STATUS_OK);
    fleet->nodes[1].touched = true;
    fleet->nodes[1].delay_ms = 3 * SECOND;
    fleet->drops = is_not_raft;
    fleet_run(fleet, FLEET_STEP_MS);
    fleet->drops = NULL;
    fleet_stop(fleet, 1);
    AWAIT(frontiers(3, LEFT).last >= late.index)
    fleet_start(fleet, 2);
    AWAIT(left_epoch(3) == 2)
    expect_both(3, 1);
}

// Only nodes 1 and 2 have the latest write on the right, and node 1 dies.
static void test_the_right_replica_outlasts_an_older_snapshot(void **state) {
    (void)state;
    trim_eagerly();
    fleet->nodes[2].deaf_to_shard = LEFT;
    put_both(1, 2);
    put_both(1, 3);
    fleet_run(fleet, 2 * SECOND);
    fleet->nodes[2].flushes = false;
    fleet->nodes[2].deaf_to_shard = 0;
    AWAIT(frontiers(2, LEFT).health == RAFT_HOLLOW)
    fleet->nodes[3].deaf_to_shard = RIGHT;
    put_both(1, 4);
    propose_cede();
    AWAIT(is_reported(2))
    fleet_stop(fleet, 1);
    fleet_run(fleet, 100);
    fleet->nodes[2].flushes = true;
    AWAIT(left_epoch(2) == 2 && left_epoch(3) == 2)
    expect_both(3, 4);
}

static void test_the_node_without_a_copy_gets_the_union_first(void **state) {
    (void)state;
    trim_eagerly();
    fleet->nodes[2].deaf_to_shard = LEFT;
    fleet->nodes[3].deaf_to_shard = RIGHT;
    put_both(1, 2);
    put_both(1, 3);
    fleet_run(fleet, 2 * SECOND);
    propose_cede();
    AWAIT(left_epoch(1) == 2)
    fleet->nodes[2].deaf_to_shard = 0;
    put_both(1, 4);
    AWAIT(!has_ceded(2))
    assert_int_equal(left_epoch(3), 2);
    expect_merged(2, 4);
}

// Node 3 misses the CEDE, and is partitioned as its snapshot begins. Node 2 has missed the ABSORB.
static void interrupt_the_first_snapshot(void) {
    trim_eagerly();
    fleet->nodes[2].deaf_to_shard = LEFT;
    fleet->nodes[3].deaf_to_shard = RIGHT;
    put_both(1, 2);
    put_both(1, 3);
    fleet_run(fleet, 2 * SECOND);
    propose_cede();
    AWAIT(frontiers(3, LEFT).snapshot_in)
    fleet->nodes[3].side = 1;
    fleet->nodes[2].deaf_to_shard = fleet->nodes[3].deaf_to_shard = 0;
}

// Node 2 cannot wait until node 3 returns, because the quorum needs it.
static void test_an_unreachable_receiver_does_not_block_the_next_snapshot(void **state) {
    (void)state;
    interrupt_the_first_snapshot();
    AWAIT(left_epoch(2) == 2)
    fleet_run(fleet, 2 * SECOND);
    expect_both(2, 3);
    put_both(2, 4);
}

// Node 3 has the second copy of the left shard, and node 2 that of the right one.
static void test_two_interrupted_snapshots_erase_no_copy(void **state) {
    (void)state;
    interrupt_the_first_snapshot();
    AWAIT(frontiers(2, LEFT).snapshot_in)
    fleet->nodes[1].side = 1;
    fleet->nodes[3].side = 0;
    AWAIT(left_epoch(2) == 2 && left_epoch(3) == 2)
    fleet_run(fleet, 2 * SECOND);
    expect_both(2, 3);
    put_both(3, 4);
    fleet->nodes[1].side = 0;
    expect_merged(2, 4);
}

static bool has_logged_split(uint32_t node, uint64_t shard) {
    const struct log_store *log = raftlog_store(fleet->nodes[node].log);
    const uint64_t last = frontiers(node, shard).last;
    struct log_entry entry = {0};
    uint32_t count = 0;
    const bool found = log->read(log->ctx, (struct shard_id){shard}, last, last + 1, 1, UINT64_MAX,
                                 &entry, &count) == STATUS_OK &&
                       shard_is_split(entry.payload);
    log_entry_unref(&entry);
    return found;
}

// Node 2 has the SPLIT, but never hears that it committed. Node 3 gets only the left half from
// node 1, which then dies, and sends that half on to node 2.
static void test_a_snapshot_of_the_left_half_proves_the_split(void **state) {
    (void)state;
    trim_eagerly();
    merge();
    fleet_stop(fleet, 3);
    put_both(1, 2);
    fleet_run(fleet, 3 * SECOND);
    start_split(BOUNDARY, true);
    AWAIT(has_logged_split(2, LEFT))
    fleet->nodes[2].deaf_to = 1;
    AWAIT(left_epoch(1) == 3)
    assert_int_equal(left_epoch(2), 2);
    fleet_stop(fleet, 2);
    fleet->nodes[3].deaf_to_shard = THIRD;
    fleet_start(fleet, 3);
    AWAIT(left_epoch(3) == 3)
    for (int i = 0; i < 3; i++) {
        assert_int_equal(fleet_put(fleet, 1, LOW, 2), STATUS_OK);
        fleet_run(fleet, 2 * SECOND);
    }
    assert_int_equal(frontiers(3, THIRD).applied, 0);
    fleet_stop(fleet, 1);
    fleet_stop(fleet, 3);
    fleet->nodes[3].deaf_to_shard = 0;
    fleet_start(fleet, 2);
    fleet_start(fleet, 3);
    AWAIT(frontiers(3, THIRD).applied > 0)
    expect_both(3, 2);
}

// Node 3 lacks the right shard. If its acknowledgment committed the SPLIT, it would get a snapshot
// of the left half alone, and so would node 2.
static void test_a_voter_without_the_union_commits_no_split(void **state) {
    (void)state;
    fleet->nodes[2].deaf_to_shard = LEFT;
    fleet->nodes[3].deaf_to_shard = RIGHT;
    propose_cede();
    AWAIT(is_reported(1))
    start_split(BOUNDARY, true);
    AWAIT(has_logged_split(1, LEFT))
    assert_int_equal(left_epoch(3), 1);
    AWAIT(left_epoch(1) == 3)
    assert_true(left_epoch(3) >= 2);
    assert_in_range(mark_count("replica.split.not_accepted"), 1, 30);
    fleet->nodes[2].deaf_to_shard = fleet->nodes[3].deaf_to_shard = 0;
    expect_merged(3, 1);
}

static const struct shard_descriptor *holder_of(struct slice key) {
    return catalog_shard_holding(fleet_catalog(fleet, 1), key);
}

static bool is_boundary(struct slice key) {
    return slice_equal(bytes_slice(holder_of(key)->start), key);
}

static void split_at(struct slice key) {
    start_split(key, false);
    AWAIT(is_boundary(key))
    fleet_run(fleet, 100);
}

static void merge_at(struct slice key) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_plan_merge_encode(&w, holder_of(key)->id, holder_of(key)->epoch);
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    AWAIT(!is_boundary(key))
}

static bool is_snapshot(enum peer_message_type type, struct slice body) {
    (void)body;
    return type == PEER_SNAPSHOT;
}

static void truncate_log_of(struct slice key) {
    for (int i = 0; i < 3; i++) {
        assert_int_equal(fleet_put(fleet, 1, key, 2), STATUS_OK);
        fleet_run(fleet, 2 * SECOND);
    }
}

static void expect_both_without_node_1(uint64_t value) {
    fleet->drops = NULL;
    fleet->nodes[2].deaf_to_shard = fleet->nodes[3].deaf_to_shard = 0;
    fleet_run(fleet, 15 * SECOND);
    expect_both(2, value);
    put_both(3, value + 1);
}

// THIRD splits off without node 2. It absorbs RIGHT, which node 3 lacks, and node 1 dies.
static void merge_shards_of_different_survivors(bool right_splits) {
    trim_eagerly();
    lead(RIGHT, 1);
    fleet_run(fleet, SECOND);
    fleet->drops = is_snapshot;
    fleet->nodes[2].deaf_to_shard = LEFT;
    split_at(MIDDLE);
    fleet->nodes[3].deaf_to_shard = RIGHT;
    if (right_splits) { split_at(HIGH); }
    put_both(1, 2);
    truncate_log_of(LOW);
    truncate_log_of(BOUNDARY);
    merge_at(BOUNDARY);
    if (right_splits) {
        static struct replica_proposal cede = {.done = on_proposed};
        const struct shard_id last = holder_of(HIGH)->id;
        const struct hlc_ts gc = apply_gc(node_core_apply(fleet->nodes[1].core), last);
        assert_int_equal(replica_propose_cede(fleet_replica(fleet, 1, last.v), gc, &cede),
                         STATUS_OK);
        AWAIT(!is_boundary(HIGH))
    }
    fleet_run(fleet, 2 * SECOND);
    fleet_stop(fleet, 1);
    fleet->drops = NULL;
    fleet->nodes[2].deaf_to_shard = 0;
    AWAIT(left_epoch(2) == 2)
    fleet_run(fleet, SECOND);
    expect_both_without_node_1(2);
}

static void test_the_right_replica_waits_for_a_neighbor_to_open(void **state) {
    (void)state;
    merge_shards_of_different_survivors(false);
}

// The shard of HIGH is merged away before node 3 hears of it.
static void test_an_absorb_opens_a_right_replica_that_never_existed(void **state) {
    (void)state;
    merge_shards_of_different_survivors(true);
}

// Node 2 never hears that the SPLIT of RIGHT committed, and a snapshot of LEFT then replaces RIGHT.
static void test_a_union_proves_the_latest_splits_of_both_shards(void **state) {
    (void)state;
    trim_eagerly();
    lead(RIGHT, 1);
    for (int i = 0; i < 65; i++) {  // more than a list of proofs holds
        split_at(MIDDLE);
        merge_at(MIDDLE);
    }
    fleet_stop(fleet, 3);
    put_both(1, 2);
    fleet_run(fleet, 3 * SECOND);
    start_split(HIGH, true);
    AWAIT(has_logged_split(2, RIGHT))
    fleet_stop(fleet, 2);
    fleet_run(fleet, 2 * SECOND);
    const uint64_t half = THIRD + 65;
    assert_non_null(fleet_replica(fleet, 1, half));
    fleet->nodes[3].deaf_to_shard = half;
    fleet_start(fleet, 3);
    AWAIT(is_boundary(HIGH))
    truncate_log_of(BOUNDARY);
    merge_at(BOUNDARY);
    truncate_log_of(LOW);
    assert_int_equal(frontiers(3, half).applied, 0);
    fleet_stop(fleet, 1);
    fleet_start(fleet, 2);
    expect_both_without_node_1(2);
}

// Node 3 lacks the union. Only node 1 logs the SPLIT, and it restarts before it leads.
static void inherit_a_split(uint32_t proposer) {
    trim_eagerly();
    lead(LEFT, proposer);
    fleet->drops = is_snapshot;
    fleet->nodes[3].deaf_to_shard = RIGHT;
    put_both(1, 2);
    fleet->nodes[1].flushes = false;
    propose_cede();
    AWAIT(is_reported(1) && is_reported(2))
    fleet->nodes[2].holds_sync = true;
    start_split(BOUNDARY, true);
    AWAIT(has_logged_split(1, LEFT))
    fleet_stop(fleet, 2);
    fleet->nodes[2].holds_sync = false;
    fleet_stop(fleet, 1);
    fleet_start(fleet, 1);
    fleet->nodes[1].flushes = true;
    fleet_run(fleet, 5 * SECOND);
    fleet->nodes[3].deaf_to_shard = THIRD;
    fleet->drops = NULL;
    AWAIT(left_epoch(3) == 3)
    assert_in_range(mark_count("replica.split.not_accepted"), 1, 100);
    truncate_log_of(LOW);
    fleet_stop(fleet, 1);
    fleet_start(fleet, 2);
    expect_both_without_node_1(2);
}

static void test_a_reelected_leader_commits_no_split_alone(void **state) {
    (void)state;
    inherit_a_split(1);
}

static void test_a_new_leader_commits_no_split_alone(void **state) {
    (void)state;
    inherit_a_split(2);
}

// Of the remaining voters, node 3 lacks the union, and node 4 stops answering.
static void test_a_silent_voter_does_not_count_as_a_copy(void **state) {
    (void)state;
    assert_int_equal(fleet_join(fleet, 1), 4);
    fleet->nodes[3].deaf_to_shard = RIGHT;
    fleet->nodes[3].flushes = false;
    propose_cede();
    AWAIT(is_reported(1))
    struct codec_writer w = fleet_writer(fleet);
    catalog_place_shard_encode(
        &w, &(struct catalog_place_shard){
                {LEFT}, 1, 3, {{{1}, SHARD_VOTER}, {{3}, SHARD_VOTER}, {{4}, SHARD_VOTER}}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    AWAIT(raft_membership_is_joint(replica_members(fleet_replica(fleet, 1, LEFT))))
    fleet->nodes[4].deaf_to_shard = LEFT;
    fleet_run(fleet, 5 * SECOND);
    assert_non_null(fleet_replica(fleet, 2, LEFT));
    fleet->nodes[4].deaf_to_shard = 0;
    AWAIT(fleet_replica(fleet, 2, LEFT) == NULL)
}

static void test_a_data_store_is_rebuilt_during_a_merge_and_a_split(void **state) {
    (void)state;
    plan_merge();
    AWAIT(has_ceded(3))
    fleet_replace_data(fleet, 3);
    expect_merged(2, 1);
    AWAIT(node_data_repair_is_done(fleet->nodes[3].core))
    lead(LEFT, 1);
    split_again();
    fleet_replace_data(fleet, 3);
    AWAIT(node_data_repair_is_done(fleet->nodes[3].core))
    expect_merged(3, 1);
}

int main(void) {
    log_set_level(LOG_LEVEL_ERROR);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_data_store_is_rebuilt_during_a_merge_and_a_split,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_retry_is_recognized_after_a_merge, setup, teardown),
        cmocka_unit_test_setup_teardown(test_writes_go_on_through_a_merge, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_leader_serves_nothing_from_its_cede_on, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_the_union_writes_above_the_cede, setup, teardown),
        cmocka_unit_test_setup_teardown(test_no_shard_cedes_to_a_neighbor_without_a_quorum, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_drain_that_timed_out_gets_longer, setup, teardown),
        cmocka_unit_test_setup_teardown(test_all_nodes_crash_at_any_step, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_lagging_node_keeps_the_right_replica, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_lagging_node_replays_a_merge_and_a_split, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_an_absorb_proves_the_cede_committed, setup, teardown),
        cmocka_unit_test_setup_teardown(test_an_absorb_commits_no_other_entry, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_node_that_missed_the_cede_gets_the_union, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_shard_is_absorbed_only_once, setup, teardown),
        cmocka_unit_test_setup_teardown(test_two_survivors_complete_a_merge_together, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_ceded_shard_follows_its_neighbor_first, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_restore_reopens_the_first_shard_last, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_late_split_cannot_reuse_an_id, setup, teardown),
        cmocka_unit_test_setup_teardown(test_the_last_copies_of_a_union_are_not_removed, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(
            test_a_snapshot_receiver_with_the_longest_log_blocks_no_election, setup, teardown),
        cmocka_unit_test_setup_teardown(test_the_right_replica_outlasts_an_older_snapshot, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_silent_voter_does_not_count_as_a_copy, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_the_node_without_a_copy_gets_the_union_first, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(
            test_an_unreachable_receiver_does_not_block_the_next_snapshot, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_voter_without_the_union_commits_no_split, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_snapshot_of_the_left_half_proves_the_split, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_two_interrupted_snapshots_erase_no_copy, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_the_right_replica_waits_for_a_neighbor_to_open, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_an_absorb_opens_a_right_replica_that_never_existed,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_union_proves_the_latest_splits_of_both_shards, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_reelected_leader_commits_no_split_alone, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_new_leader_commits_no_split_alone, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_late_append_from_a_dead_leader_blocks_no_election,
                                        setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
