// SPDX-License-Identifier: Apache-2.0
// Two voters miss different splits and merges, and must still hold a copy of each key between them.
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/node/recovery/node_recovery.h"
#include "dataplane/base/mark.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_range.h"
#include "tests/lib/test.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/sim/merge_fixture.h"

#include <stdint.h>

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

TEST_FIXTURE(setup, teardown);

// Node 2 cannot wait until node 3 returns, because the quorum needs it.
TEST(test_an_unreachable_receiver_does_not_block_the_next_snapshot) {
    interrupt_the_first_snapshot();
    AWAIT(left_epoch(2) == 2)
    fleet_run(fleet, 2 * SECOND);
    expect_both(2, 3);
    put_both(2, 4);
}

// Node 3 has the second copy of the left shard, and node 2 that of the right one.
TEST(test_two_interrupted_snapshots_erase_no_copy) {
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
TEST(test_a_snapshot_of_the_left_half_proves_the_split) {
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
    assert_true(mark_count("replica.split.proven") > 0);
    expect_both(3, 2);
}

// Node 3 lacks the right shard. If its acknowledgment committed the SPLIT, it would get a snapshot
// of the left half alone, and so would node 2.
TEST(test_a_voter_without_the_union_commits_no_split) {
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

static uint64_t stored_versions(uint32_t node) {
    return sim_engine_count_range(fleet->nodes[node].data_engine, ENGINE_VERSION,
                                  SLICE_LITERAL("\0"), SLICE_LITERAL("\xff"));
}

// As when a crash undoes a SPLIT in the data store, after the right half has left the node.
TEST(test_a_split_erases_a_right_half_that_was_removed) {
    assert_int_equal(fleet_put(fleet, 1, MIDDLE, 7), STATUS_OK);
    fleet_run(fleet, SECOND);
    const uint64_t versions = stored_versions(3);
    const uint64_t erased = mark_count("replica.split.right_erased");
    const struct log_store *log = raftlog_store(fleet->nodes[3].log);
    log->remove(log->ctx, (struct shard_id){THIRD}, 1);
    split_at(MIDDLE);
    AWAIT(left_epoch(3) == 2)
    assert_int_equal(mark_count("replica.split.right_erased"), erased + 1);
    assert_null(fleet_replica(fleet, 3, THIRD));
    assert_int_equal(stored_versions(3), versions - 1);
    assert_int_equal(fleet_get(fleet, 3, MIDDLE), 7);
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

// Regression: proofs were matched only against the disk. If a SPLIT was unreadable there, the
// snapshot erased the right half, although the entry was still in memory.
TEST(test_a_split_is_proven_despite_a_bad_sector) {
    trim_eagerly();
    merge();
    fleet_stop(fleet, 3);
    put_both(1, 2);
    fleet_run(fleet, 3 * SECOND);
    start_split(BOUNDARY, true);
    AWAIT(has_logged_split(2, LEFT))
    fleet->nodes[2].deaf_to = 1;
    AWAIT(left_epoch(1) == 3)
    fleet->nodes[2].side = 1;
    fleet->nodes[3].deaf_to_shard = THIRD;
    fleet_start(fleet, 3);
    AWAIT(left_epoch(3) == 3)
    truncate_log_of(LOW);
    fleet_corrupt_entry(fleet, 2, LEFT, frontiers(2, LEFT).last);
    assert_false(has_logged_split(2, LEFT));
    assert_int_equal(left_epoch(2), 2);
    fleet_stop(fleet, 1);
    fleet->nodes[2].side = 0;
    expect_both_without_node_1(2);
}

// The leader would wait for a voter that lags, unless it had only just fallen behind.
static void force_merge_at(struct slice key) {
    static struct replica_proposal cede;
    cede = (struct replica_proposal){.done = on_proposed};
    const struct shard_id right = holder_of(key)->id;
    const struct hlc_ts gc = apply_gc(node_core_apply(fleet->nodes[1].core), right);
    assert_int_equal(replica_propose_cede(fleet_replica(fleet, 1, right.v), gc, &cede), STATUS_OK);
    AWAIT(!is_boundary(key))
}

// THIRD splits off without node 2. It absorbs RIGHT, which node 3 lacks, and node 1 dies.
static void merge_shards_of_different_survivors(bool right_splits) {
    trim_eagerly();
    lead(RIGHT, 1);
    fleet_run(fleet, SECOND);
    fleet->drops = fleet_is_snapshot;
    fleet->nodes[2].deaf_to_shard = LEFT;
    split_at(MIDDLE);
    fleet->nodes[3].deaf_to_shard = RIGHT;
    if (right_splits) { split_at(HIGH); }
    put_both(1, 2);
    truncate_log_of(LOW);
    truncate_log_of(BOUNDARY);
    force_merge_at(BOUNDARY);
    if (right_splits) { force_merge_at(HIGH); }
    fleet_run(fleet, 2 * SECOND);
    fleet_stop(fleet, 1);
    fleet->drops = NULL;
    fleet->nodes[2].deaf_to_shard = 0;
    AWAIT(left_epoch(2) == 2)
    fleet_run(fleet, SECOND);
    expect_both_without_node_1(2);
}

TEST(test_the_right_replica_waits_for_a_neighbor_to_open) {
    merge_shards_of_different_survivors(false);
}

// The shard of HIGH is merged away before node 3 hears of it.
TEST(test_an_absorb_opens_a_right_replica_that_never_existed) {
    merge_shards_of_different_survivors(true);
}

// Node 2 never hears that the SPLIT of RIGHT committed, and a snapshot of LEFT then replaces RIGHT.
TEST(test_a_union_proves_the_latest_splits_of_both_shards) {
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

static bool is_snapshot_of_third(enum peer_message_type type, struct slice body) {
    return type == PEER_SNAPSHOT && body.data[2] == THIRD;  // after the version and the kind
}

// Node 2 never hears that THIRD split off, and no node gets a snapshot of THIRD.
static void miss_the_commit_of_a_split(void) {
    trim_eagerly();
    merge();
    fleet_stop(fleet, 3);
    put_both(1, 2);
    fleet_run(fleet, 3 * SECOND);
    start_split(BOUNDARY, true);
    AWAIT(has_logged_split(2, LEFT))
    fleet->nodes[2].deaf_to = 1;
    AWAIT(left_epoch(1) == 3)
    fleet_stop(fleet, 2);
    fleet->nodes[2].deaf_to = 0;
    fleet->drops = is_snapshot_of_third;
    fleet_start(fleet, 3);
    AWAIT(left_epoch(3) == 3 && is_boundary(BOUNDARY))
    truncate_log_of(LOW);
}

static void overflow_the_proofs(void) {
    for (int i = 0; i < 65; i++) {
        split_at(MIDDLE);
        merge_at(MIDDLE);
    }
    truncate_log_of(LOW);
}

TEST(test_an_old_split_is_proven_without_the_right_half) {
    miss_the_commit_of_a_split();
    overflow_the_proofs();
    assert_int_equal(frontiers(3, THIRD).applied, 0);
    fleet_stop(fleet, 1);
    fleet_start(fleet, 2);
    expect_both_without_node_1(2);
}

TEST(test_an_old_split_is_proven_by_the_only_node_with_the_right_half) {
    miss_the_commit_of_a_split();
    overflow_the_proofs();
    fleet_start(fleet, 2);
    AWAIT(left_epoch(2) == left_epoch(1))
    fleet_stop(fleet, 1);
    expect_both_without_node_1(2);
}

static bool is_catalog_or_third(enum peer_message_type type, struct slice body) {
    return type == PEER_CATALOG || is_snapshot_of_third(type, body) ||
           (type == PEER_SNAPSHOT && body.data[2] == SHARD_CATALOG.v);
}

// Regression: a node dropped an old proof if the right half looked healthy to it, although that
// half could still depend on the voter that had missed the commit.
TEST(test_a_snapshot_waits_until_the_catalog_proves_an_old_split) {
    miss_the_commit_of_a_split();
    fleet->drops = NULL;
    AWAIT(frontiers(3, THIRD).applied > 0)
    overflow_the_proofs();
    fleet->drops = is_catalog_or_third;
    fleet->nodes[2].deaf_to_shard = SHARD_CATALOG.v;
    fleet_start(fleet, 2);
    fleet_run(fleet, 5 * SECOND);
    assert_int_equal(left_epoch(2), 2);
    fleet->drops = is_snapshot_of_third;
    fleet->nodes[2].deaf_to_shard = 0;
    AWAIT(left_epoch(2) == left_epoch(1))
    assert_true(frontiers(2, THIRD).applied > 0);
}

// Regression: the left half moved away from a voter that had missed the commit. No snapshot offer
// reached it, and it erased the second copy of the right half along with its left replica.
TEST(test_a_removed_replica_first_applies_a_split_that_the_catalog_proves) {
    miss_the_commit_of_a_split();
    assert_int_equal(fleet_join(fleet, 1), 4);
    fleet_run(fleet, 3 * SECOND);
    struct codec_writer w = fleet_writer(fleet);
    catalog_place_shard_encode(
        &w, &(struct catalog_place_shard){
                .shard = {LEFT},
                .config_epoch = holder_of(LOW)->config_epoch,
                .target_count = 3,
                .targets = {{{1}, SHARD_VOTER}, {{3}, SHARD_VOTER}, {{4}, SHARD_VOTER}}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    AWAIT(!shard_descriptor_has_node(holder_of(LOW), (struct node_id){2}))
    assert_int_equal(frontiers(3, THIRD).applied, 0);
    fleet_stop(fleet, 1);
    fleet_start(fleet, 2);
    expect_both_without_node_1(2);
}

// Node 3 lacks the union. Only node 1 logs the SPLIT, and it restarts before it leads.
static void inherit_a_split(uint32_t proposer) {
    trim_eagerly();
    lead(LEFT, proposer);
    fleet->drops = fleet_is_snapshot;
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

TEST(test_a_reelected_leader_commits_no_split_alone) {
    inherit_a_split(1);
}

TEST(test_a_new_leader_commits_no_split_alone) {
    inherit_a_split(2);
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
