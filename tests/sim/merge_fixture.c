// SPDX-License-Identifier: Apache-2.0
// Shared steps of the tests of shard merges.
#include "tests/sim/merge_fixture.h"

#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/catalog/catalog_settings.h"
#include "controlplane/node/recovery/node_recovery.h"
#include "dataplane/base/mark.h"
#include "dataplane/replica/replica_range.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

struct fleet *fleet;
static bool split_may_time_out;

struct replica_frontiers frontiers(uint32_t node, uint64_t shard) {
    struct replica_frontiers f = {0};
    if (fleet_replica(fleet, node, shard) != NULL) {
        replica_frontiers(fleet_replica(fleet, node, shard), &f);
    }
    return f;
}

uint64_t left_epoch(uint32_t node) {
    return frontiers(node, LEFT).applied > 0
               ? replica_descriptor(fleet_replica(fleet, node, LEFT))->epoch
               : 0;
}

bool has_ceded(uint32_t node) {
    return fleet_replica(fleet, node, RIGHT) != NULL &&
           replica_is_ceded(fleet_replica(fleet, node, RIGHT));
}

bool is_reported(uint32_t node) {
    return catalog_absorbed(fleet_catalog(fleet, node), (struct shard_id){RIGHT}) != NULL;
}

void lead(uint64_t shard, uint32_t node) {
    for (uint32_t id = 1; id <= 3; id++) {
        if (id == node || frontiers(id, shard).role != RAFT_LEADER) { continue; }
        assert_int_equal(replica_transfer(fleet_replica(fleet, id, shard), (struct node_id){node}),
                         STATUS_OK);
    }
    AWAIT(replica_is_ready(fleet_replica(fleet, node, shard)))
}

void put_both(uint32_t through, uint64_t value) {
    assert_int_equal(fleet_put(fleet, through, LOW, value), STATUS_OK);
    assert_int_equal(fleet_put(fleet, through, HIGH, value), STATUS_OK);
}

void expect_both(uint32_t through, uint64_t value) {
    assert_int_equal(fleet_get(fleet, through, LOW), value);
    assert_int_equal(fleet_get(fleet, through, HIGH), value);
}

void plan_merge(void) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_plan_merge_encode(&w, (struct shard_id){RIGHT}, 1);
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
}

void merge(void) {
    plan_merge();
    AWAIT(is_reported(1))
}

void on_proposed(struct replica_proposal *proposal, const struct replica_proposal_result *result) {
    (void)proposal, (void)result;
}

void propose_cede(void) {
    static struct replica_proposal proposal;
    proposal = (struct replica_proposal){.done = on_proposed};
    assert_int_equal(replica_propose_cede(fleet_replica(fleet, 2, RIGHT), HLC_ZERO, &proposal),
                     STATUS_OK);
    fleet->nodes[2].touched = true;
}

void on_split(struct node_split_call *call, enum status status, const struct command_split *answer,
              struct slice text) {
    (void)call, (void)answer, (void)text;
    assert_true(status == STATUS_OK || split_may_time_out);
}

void start_split(struct slice key, bool may_time_out) {
    static struct node_split_call call;
    call =
        (struct node_split_call){key, .deadline_ns = fleet->now_ns + 3000 * MS, .done = on_split};
    split_may_time_out = may_time_out;
    node_core_split(fleet->nodes[1].core, &call);
}

void split_again(void) {
    start_split(BOUNDARY, false);
    AWAIT(catalog_shard(fleet_catalog(fleet, 1), (struct shard_id){THIRD}) != NULL)
}

void set_flushes(bool flushes) {
    for (uint32_t id = 1; id <= 3; id++) {
        fleet->nodes[id].flushes = flushes;
    }
}

void crash_all(void) {
    for (uint32_t id = 1; id <= 3; id++) {
        fleet_stop(fleet, id);
        fleet_start(fleet, id);
    }
}

void trim_eagerly(void) {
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

void expect_merged(uint64_t epoch, uint64_t value) {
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

int setup(void **state) {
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

int teardown(void **state) {
    (void)state;
    fleet_destroy(fleet);
    return 0;
}
