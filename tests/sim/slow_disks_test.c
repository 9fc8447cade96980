// SPDX-License-Identifier: Apache-2.0
// A shard changes its leader while Raft log syncs are slow.
#include "tests/lib/test.h"
#include "tests/sim/fleet.h"

#include <stddef.h>
#include <stdint.h>

enum { NODES = 3, SHARD = CATALOG_FIRST_DATA_SHARD };

static struct fleet *create(void) {
    struct fleet *fleet = fleet_create(NODES);
    assert_int_equal(fleet_keyspace(fleet, "t", 1), STATUS_OK);
    fleet_run(fleet, 3000);
    return fleet;
}

static uint32_t ready_leader(struct fleet *fleet) {
    for (uint32_t id = 1; id <= NODES; id++) {
        if (fleet->nodes[id].core != NULL && replica_is_ready(fleet_replica(fleet, id, SHARD))) {
            return id;
        }
    }
    return 0;
}

static void put(struct fleet *fleet, uint32_t through) {
    assert_int_equal(fleet_put(fleet, through, SLICE_LITERAL("\0\0\0\1a"), 1), STATUS_OK);
}

// Every node has timed some slow syncs.
static struct fleet *create_slow(uint32_t sync_ms) {
    struct fleet *fleet = create();
    for (uint32_t id = 1; id <= NODES; id++) {
        fleet->nodes[id].sync_ms = sync_ms;
    }
    for (uint32_t i = 0; i < 3; i++) {
        put(fleet, 1);
        fleet_run(fleet, 2 * sync_ms);
    }
    return fleet;
}

// The voter misses the leader's last entry.
static void stop_leader_ahead_of(struct fleet *fleet, uint32_t voter) {
    const uint32_t leader = ready_leader(fleet);
    fleet->nodes[voter].deaf_to_shard = SHARD;
    put(fleet, leader);
    fleet_stop(fleet, leader);
    fleet_run(fleet, 100);
    fleet->nodes[voter].deaf_to_shard = 0;
}

static void await_successor(struct fleet *fleet, uint32_t leader, uint32_t limit_ms) {
    for (uint32_t ms = 0; ready_leader(fleet) == 0 || ready_leader(fleet) == leader;
         ms += FLEET_STEP_MS) {
        assert_in_range(ms, 0, limit_ms);
        fleet_run(fleet, FLEET_STEP_MS);
    }
}

// Regression: the election timeout was shorter than two syncs.
TEST(test_slow_disks_elect_a_leader) {
    for (uint32_t sync_ms = 160; sync_ms < 3000; sync_ms *= 2) {
        struct fleet *fleet = create_slow(sync_ms);
        const uint32_t leader = ready_leader(fleet);
        fleet_stop(fleet, leader);
        await_successor(fleet, leader, 2000 + 6 * sync_ms);
        fleet_destroy(fleet);
    }
}

// The only possible winner has a fast disk, so its own sync time tells it nothing.
TEST(test_a_slow_voter_elects_a_leader) {
    for (uint32_t sync_ms = 160; sync_ms < 3000; sync_ms *= 2) {
        struct fleet *fleet = create();
        const uint32_t leader = ready_leader(fleet);
        const uint32_t voter = leader % NODES + 1;
        fleet->nodes[voter].sync_ms = sync_ms;
        stop_leader_ahead_of(fleet, voter);
        await_successor(fleet, leader, 3000 + 30 * sync_ms);
        fleet_destroy(fleet);
    }
}

// Regression: the leader gave up before the target had stored its own vote.
TEST(test_slow_disks_complete_a_transfer) {
    for (uint32_t sync_ms = 160; sync_ms < 3000; sync_ms *= 2) {
        struct fleet *fleet = create_slow(sync_ms);
        const uint32_t leader = ready_leader(fleet);
        const struct node_id target = {leader % NODES + 1};
        assert_int_equal(replica_transfer(fleet_replica(fleet, leader, SHARD), target), STATUS_OK);
        fleet->nodes[leader].touched = true;
        await_successor(fleet, leader, 6 * sync_ms);
        assert_int_equal(ready_leader(fleet), target.v);
        fleet_destroy(fleet);
    }
}

TEST(test_a_transfer_does_not_wait_for_a_dead_target) {
    struct fleet *fleet = create_slow(2000);
    const uint32_t leader = ready_leader(fleet);
    const struct node_id target = {leader % NODES + 1};
    assert_int_equal(replica_transfer(fleet_replica(fleet, leader, SHARD), target), STATUS_OK);
    fleet->nodes[leader].touched = true;
    fleet_stop(fleet, target.v);
    fleet_run(fleet, 2000);
    put(fleet, leader);
    fleet_destroy(fleet);
}

// A node with a bad clock offers its shards again every few seconds, and may be ignored.
TEST(test_ignored_transfers_leave_time_for_writes) {
    enum { RUN_MS = 100000, OFFER_MS = 5000 };
    struct fleet *fleet = create_slow(2000);
    const uint32_t leader = ready_leader(fleet);
    const struct node_id target = {leader % NODES + 1};
    struct replica *replica = fleet_replica(fleet, leader, SHARD);
    fleet->nodes[target.v].deaf_to_shard = SHARD;
    uint32_t paused_ms = 0;
    for (uint32_t ms = 0; ms < RUN_MS; ms += FLEET_STEP_MS) {
        if (ms % OFFER_MS == 0) {
            fleet->nodes[leader].touched |= replica_transfer(replica, target) == STATUS_OK;
        }
        fleet_run(fleet, FLEET_STEP_MS);
        paused_ms += replica_is_transferring(replica) ? FLEET_STEP_MS : 0;
    }
    assert_int_equal(ready_leader(fleet), leader);
    assert_in_range(paused_ms, OFFER_MS, RUN_MS / 3);
    fleet_destroy(fleet);
}

// Only one survivor can win. The other grants pre-votes, but cannot store a vote until it restarts.
TEST(test_the_backoff_does_not_delay_a_voter_that_returns) {
    for (uint32_t hang_ms = 6000; hang_ms < 10000; hang_ms += 1000) {
        struct fleet *fleet = create();
        const uint32_t leader = ready_leader(fleet);
        const uint32_t voter = leader % NODES + 1;
        fleet->nodes[voter].holds_sync = true;
        stop_leader_ahead_of(fleet, voter);
        fleet_run(fleet, hang_ms);
        assert_int_equal(ready_leader(fleet), 0);
        fleet_stop(fleet, voter);
        fleet->nodes[voter].holds_sync = false;
        fleet_start(fleet, voter);
        fleet_run(fleet, 3000);
        assert_int_not_equal(ready_leader(fleet), 0);
        fleet_destroy(fleet);
    }
}

static void on_done(struct replica_proposal *self, const struct replica_proposal_result *result) {
    (void)self;
    (void)result;
}

// Commits 16 values in one sync of 800 ms at the leader, and returns whether that still leads.
static bool leads_after_one_sync_of(size_t value_size) {
    static const uint8_t value[1000000];
    struct replica_proposal proposals[16];
    struct fleet *fleet = create();
    const uint32_t leader = ready_leader(fleet);
    struct replica *replica = fleet_replica(fleet, leader, SHARD);
    const struct command_mutation put = {COMMAND_PUT, SLICE_LITERAL("\0\0\0\1a"),
                                         .value = slice_make(value, value_size)};
    for (uint32_t i = 0; i < 16; i++) {
        struct command_commit commit = {.mutation_count = 1, .mutations = &put};
        codec_store_u64(commit.txn.v, ++fleet->txn_count);
        struct codec_writer w = fleet_writer(fleet);
        command_commit_encode(&w, &commit);
        proposals[i] = (struct replica_proposal){.payload = buf_slice(&fleet->payload),
                                                 .shard_epoch = replica_descriptor(replica)->epoch,
                                                 .done = on_done};
        assert_int_equal(replica_propose(replica, &proposals[i]), STATUS_OK);
    }
    fleet->nodes[leader].sync_ms = 800;
    fleet->nodes[leader].touched = true;
    fleet_run(fleet, 100);
    fleet->nodes[leader].sync_ms = 0;
    fleet_run(fleet, 2000);
    const bool leads = replica_is_leader(replica);
    fleet_destroy(fleet);
    return leads;
}

// Regression: a burst of large commits made a healthy disk look slow, which moved its leaders.
TEST(test_a_large_sync_moves_no_leader) {
    assert_true(leads_after_one_sync_of(1000000));
    assert_false(leads_after_one_sync_of(100));
}
