// SPDX-License-Identifier: Apache-2.0
// Whole nodes with unreadable log entries, a corrupt data store, or no log at all.
#include "controlplane/node/health/node_health.h"
#include "controlplane/node/node_operations.h"
#include "controlplane/node/recovery/node_recovery.h"
#include "dataplane/base/mark.h"
#include "dataplane/obs/log.h"
#include "storage/engine/engine_fault.h"
#include "tests/lib/test.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/sim/fleet_recovery.h"

#include <stdint.h>
#include <string.h>

#define KEY SLICE_LITERAL("\0\0\0\1key")
enum { SHARD = CATALOG_FIRST_DATA_SHARD, SETTLE_MS = 4000 };

static struct fleet *fleet;

static void create(uint32_t nodes) {
    fleet = fleet_create(nodes);
    assert_int_equal(fleet_keyspace(fleet, "t", 1), STATUS_OK);
    assert_int_equal(fleet_put(fleet, 1, KEY, 1), STATUS_OK);
    fleet_run(fleet, SETTLE_MS);
}

static int teardown(void **state) {
    (void)state;
    fleet_destroy(fleet);
    return 0;
}

TEST_FIXTURE(NULL, teardown);

static struct replica_frontiers frontiers(uint32_t node) {
    struct replica_frontiers f;
    replica_frontiers(fleet_replica(fleet, node, SHARD), &f);
    return f;
}

static void corrupt(uint32_t node, uint64_t index) {
    fleet_corrupt_entry(fleet, node, SHARD, index);
}

static void restart(uint32_t node) {
    fleet_stop(fleet, node);
    fleet_start(fleet, node);
}

TEST(test_flushed_entries_are_repaired_on_all_nodes_at_once) {
    create(3);
    for (uint32_t node = 1; node <= 3; node++) {
        corrupt(node, frontiers(node).last);
        restart(node);
    }
    fleet_run(fleet, SETTLE_MS);
    assert_int_equal(fleet_get(fleet, 1, KEY), 1);
    assert_int_equal(fleet_put(fleet, 2, KEY, 2), STATUS_OK);
}

// Runs after the log's recovery, before any replica opens.
static void corrupt_last_entry(struct node_core_config *config) {
    const struct log_store *log = raftlog_store(config->log);
    const struct shard_id id = {SHARD};
    struct log_bounds bounds;
    struct log_entry last;
    uint32_t count = 0;
    assert_int_equal(log->bounds(log->ctx, id, &bounds), STATUS_OK);
    assert_int_equal(log->read(log->ctx, id, bounds.last_index, UINT64_MAX, 1, 1, &last, &count),
                     STATUS_OK);
    if (bounds.last_term != 0) {
        assert_int_equal(bounds.last_term, last.term);
        assert_int_equal(bounds.last_ceiling.v, last.ceiling.v);
        assert_int_equal(bounds.last_timestamp.v, last.timestamp.v);
    }
    log_entry_unref(&last);
    corrupt(config->self.id.v, bounds.last_index);
}

// Regression: opening a replica read its last entry again, and gave up.
TEST(test_a_replica_opens_if_an_entry_goes_bad_after_recovery) {
    create(1);
    fleet->configure = corrupt_last_entry;
    restart(1);
    assert_int_equal(fleet_get(fleet, 1, KEY), 1);
    assert_int_equal(fleet_put(fleet, 1, KEY, 2), STATUS_OK);
}

TEST(test_a_leader_sends_a_snapshot_in_place_of_a_corrupt_entry) {
    create(3);
    fleet_stop(fleet, 3);
    fleet_run(fleet, SETTLE_MS);
    assert_int_equal(fleet_put(fleet, 1, KEY, 2), STATUS_OK);
    fleet_run(fleet, SETTLE_MS);
    const uint64_t missed = frontiers(1).last;
    restart(1);  // empties the entry cache
    restart(2);
    fleet_run(fleet, SETTLE_MS);
    corrupt(1, missed);
    corrupt(2, missed);
    fleet_start(fleet, 3);
    fleet_run(fleet, SETTLE_MS);
    assert_true(frontiers(3).applied > missed);
    assert_int_equal(fleet_get(fleet, 3, KEY), 2);
}

TEST(test_a_running_node_repairs_an_entry_only_after_its_flush) {
    create(1);
    struct fleet_node *node = &fleet->nodes[1];
    node->flushes = false;
    (void)node_core_flush_begin(node->core);
    assert_int_equal(fleet_put(fleet, 1, KEY, 2), STATUS_OK);
    const uint64_t last = frontiers(1).last;
    corrupt(1, last);
    const struct log_store *log = raftlog_store(node->log);
    struct log_entry entry;
    uint32_t count = 0;
    assert_int_equal(
        log->read(log->ctx, (struct shard_id){SHARD}, last, last + 1, 1, 1, &entry, &count),
        STATUS_CORRUPT);
    node_core_flush_done(node->core, true);
    node_corruption_poll(node->core);
    assert_true(frontiers(1).trim < last);
    assert_true(node_corruption_is_present(node->core));
    assert_true(node_core_flush_wanted(node->core));

    node->flushes = true;
    fleet_run(fleet, SETTLE_MS);
    assert_false(node_corruption_is_present(node->core));
    restart(1);
    assert_int_equal(fleet_get(fleet, 1, KEY), 2);
}

// Regression: the replica stayed closed, and the node still called itself healthy.
TEST(test_a_replica_that_cannot_open_makes_its_node_unhealthy) {
    create(3);
    fleet_stop(fleet, 3);
    const uint8_t hard_state[9] = {[7] = SHARD, 1};
    assert_int_equal(sim_engine_overwrite(fleet->nodes[3].log_engine, ENGINE_LOG,
                                          slice_make(hard_state, sizeof(hard_state)),
                                          SLICE_LITERAL("")),
                     STATUS_OK);
    fleet_start(fleet, 3);
    fleet_run(fleet, SETTLE_MS);
    assert_null(fleet_replica(fleet, 3, SHARD));
    const struct node_id node = {3};
    assert_int_equal(node_core_health_of(fleet->nodes[1].core, node).fault,
                     OPERATIONS_FAULT_CORRUPT);

    assert_int_equal(fleet_join(fleet, 1), 4);
    fleet_run(fleet, SETTLE_MS);
    struct codec_writer w = fleet_writer(fleet);
    catalog_place_shard_encode(
        &w, &(struct catalog_place_shard){
                {SHARD}, 1, 3, {{{1}, SHARD_VOTER}, {{2}, SHARD_VOTER}, {{4}, SHARD_VOTER}}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    fleet_run(fleet, 2 * SETTLE_MS);
    assert_int_equal(node_core_health_of(fleet->nodes[1].core, node).fault, OPERATIONS_HEALTHY);
    assert_int_equal(fleet_get(fleet, 3, KEY), 1);
}

static bool take_corruption(struct engine *engine, struct engine_fault *out) {
    (void)engine;
    out->status = STATUS_CORRUPT;
    return true;
}

static void report_corruption(uint32_t node) {
    struct engine *engine = fleet->nodes[node].data_engine;
    const struct engine_ops *original = engine->ops;
    struct engine_ops faulty = *original;
    faulty.take_fault = take_corruption;
    engine->ops = &faulty;
    node_corruption_poll(fleet->nodes[node].core);
    engine->ops = original;
}

TEST(test_a_node_with_a_corrupt_data_store_reports_it_and_stops_leading) {
    create(3);
    uint64_t term = 0;
    const struct node_id leader = replica_leader(fleet_replica(fleet, 1, SHARD), &term);
    report_corruption(leader.v);
    fleet_run(fleet, 5 * SETTLE_MS);
    assert_int_not_equal(frontiers(leader.v).role, RAFT_LEADER);
    assert_int_equal(node_core_health_of(fleet->nodes[leader.v % 3 + 1].core, leader).fault,
                     OPERATIONS_FAULT_CORRUPT);
    assert_int_equal(fleet_get(fleet, leader.v, KEY), 1);
}

TEST(test_a_data_store_is_kept_while_a_quorum_needs_it) {
    create(3);
    struct node_core *core = fleet->nodes[1].core;
    assert_null(node_data_repair_obstacle(core));
    node_corruption_set_rebuilding(fleet->nodes[2].core, true);
    fleet_run(fleet, SETTLE_MS);
    assert_non_null(node_data_repair_obstacle(core));
    fleet_stop(fleet, 2);
    fleet_run(fleet, SETTLE_MS);
    assert_non_null(node_data_repair_obstacle(core));
    fleet_start(fleet, 2);
    fleet_run(fleet, SETTLE_MS);
    assert_null(node_data_repair_obstacle(core));
}

static uint32_t clock_reads;

static uint64_t counting_clock(void *ctx) {
    (void)ctx;
    clock_reads++;
    return fleet->now_ns;
}

// Regression: idle nodes checked the health of each peer twice per shard, twice a second.
TEST(test_the_redundancy_check_looks_at_each_peer_once) {
    create(3);
    assert_int_equal(fleet_keyspace(fleet, "many", 32), STATUS_OK);
    fleet_run(fleet, SETTLE_MS);
    fleet->nodes[1].env.monotonic_ns = counting_clock;
    assert_null(node_data_repair_obstacle(fleet->nodes[1].core));
    assert_in_range(clock_reads, 1, 8);
}

// Node 1 and node 3 have acknowledged a write that node 2 lacks.
TEST(test_a_rebuilt_data_store_forgets_no_acknowledged_entry) {
    create(3);
    fleet_stop(fleet, 2);
    fleet_run(fleet, SETTLE_MS);
    assert_int_equal(fleet_put(fleet, 1, KEY, 2), STATUS_OK);
    const struct replica_frontiers before = frontiers(3);
    fleet_stop(fleet, 1);
    fleet_replace_data(fleet, 3);
    fleet->nodes[3].deaf_to_shard = SHARD;
    fleet_start(fleet, 2);
    fleet_run(fleet, 3 * SETTLE_MS);
    assert_int_equal(frontiers(3).health, RAFT_HOLLOW);
    assert_int_equal(frontiers(3).term, before.term);
    assert_int_equal(frontiers(3).last, before.last);
    assert_false(node_data_repair_is_done(fleet->nodes[3].core));

    restart(3);
    fleet->nodes[3].deaf_to_shard = 0;
    fleet_run(fleet, 3 * SETTLE_MS);
    assert_true(node_data_repair_is_done(fleet->nodes[3].core));
    assert_int_equal(fleet_get(fleet, 3, KEY), 2);
}

// Returns the leader. All nodes have empty caches, and report corruption.
static uint32_t create_corrupt(void) {
    create(3);
    for (uint32_t node = 1; node <= 3; node++) {
        restart(node);
        report_corruption(node);
    }
    fleet_run(fleet, 3 * SETTLE_MS);
    return frontiers(1).leader.v;
}

static void corrupt_row(uint32_t node) {
    struct prng prng;
    prng_init(&prng, 1);
    assert_true(sim_engine_corrupt_random(fleet->nodes[node].data_engine, ENGINE_VERSION, &prng));
}

TEST(test_a_read_finds_the_intact_block_among_corrupt_nodes) {
    const uint32_t leader = create_corrupt();
    corrupt_row(leader);
    corrupt_row(leader % 3 + 1);
    assert_int_equal(fleet_get(fleet, leader, KEY), 1);
}

TEST(test_a_snapshot_comes_from_the_node_that_can_read_it) {
    const uint32_t leader = create_corrupt();
    corrupt_row(leader);
    fleet_replace_data(fleet, leader % 3 + 1);
    fleet_run(fleet, 3 * SETTLE_MS);
    assert_true(node_data_repair_is_done(fleet->nodes[leader % 3 + 1].core));
}

TEST(test_an_unreadable_snapshot_is_retried_with_backoff) {
    (void)create_corrupt();
    corrupt_row(1);
    corrupt_row(2);
    mark_reset_all();
    fleet_replace_data(fleet, 3);
    fleet_run(fleet, 15 * SETTLE_MS);
    assert_in_range(mark_count("replica.snapshot.send_failed"), 2, 20);
}

static enum status plan_recovery(struct err *err) {
    const struct catalog_gone gone = {.count = 2, .nodes = {{1}, {2}}};
    struct fleet_plan plan = {0};
    const enum status st = fleet_plan(fleet, 3, SHARD_CATALOG, &gone, &plan);
    *err = plan.result;
    fleet_plan_deinit(&plan);
    return st;
}

TEST(test_no_recovery_abandons_a_quarantined_shard) {
    struct err err = {0};
    create(3);
    fleet_replace_data(fleet, 3);
    fleet->nodes[3].deaf_to_shard = SHARD;
    fleet_run(fleet, 3 * SETTLE_MS);
    fleet_stop(fleet, 1);
    fleet_stop(fleet, 2);
    fleet_run(fleet, SETTLE_MS);
    node_corruption_set_rebuilding(fleet->nodes[3].core, true);
    assert_int_equal(plan_recovery(&err), STATUS_FAILED_PRECONDITION);
    assert_non_null(strstr(err.message, "data.quarantine"));
    node_corruption_set_rebuilding(fleet->nodes[3].core, false);
    assert_int_equal(plan_recovery(&err), STATUS_OK);
}

static enum status rebuild(struct raftlog *log) {
    const struct node_log_rebuild order = {
        {1}, fleet->nodes[1].data_engine, hlc_from_wall(fleet_true_time_us(fleet))};
    return node_log_rebuild(&order, log, NULL);
}

TEST(test_a_single_node_rebuilds_its_log) {
    create(1);
    struct fleet_node *node = &fleet->nodes[1];
    const struct log_store *log = raftlog_store(node->log);
    log->remove(log->ctx, SHARD_CATALOG, 0);
    log->remove(log->ctx, (struct shard_id){SHARD}, 0);
    assert_int_equal(rebuild(node->log), STATUS_OK);
    assert_int_equal(raftlog_write_now(node->log), STATUS_OK);
    restart(1);
    assert_int_equal(fleet_get(fleet, 1, KEY), 1);
    assert_int_equal(fleet_put(fleet, 1, KEY, 2), STATUS_OK);
    assert_int_equal(fleet_keyspace(fleet, "u", 1), STATUS_OK);
}

TEST(test_a_node_with_peers_may_not_rebuild_its_log) {
    create(3);
    assert_int_equal(rebuild(NULL), STATUS_FAILED_PRECONDITION);
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
