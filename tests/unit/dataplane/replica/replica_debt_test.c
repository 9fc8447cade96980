// SPDX-License-Identifier: Apache-2.0
// Stores in debt: which proposals are slowed, and what a stalled node still does. Node 1 leads the
// first shard, node 2 the second.
#include "dataplane/replica/replica_debt.h"

#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/replica/replica_resign.h"
#include "tests/lib/test.h"
#include "tests/unit/dataplane/replica/replica_cluster.h"

#include <stddef.h>
#include <string.h>

enum { SHARDS = 24, LARGE = 256 << 10 };

static struct replica_debts debts[CLUSTER_NODES];
static uint32_t answered;
static struct hlc_ts latest;  // of the proposal that was answered last
static uint32_t retry_after_ms;

static struct replica_debts debts_of(void *ctx) {
    return *(const struct replica_debts *)ctx;
}

static struct cluster *create(uint32_t voters) {
    struct cluster *cluster = cluster_create(SHARDS, voters);
    memset(debts, 0, sizeof(debts));
    answered = 0;
    for (uint32_t i = 0; i < CLUSTER_NODES; i++) {
        replica_table_watch_debt(cluster->nodes[i].table,
                                 &(struct replica_debt_config){debts_of, .ctx = &debts[i]});
    }
    cluster_run(cluster, 1000);
    return cluster;
}

static int setup(void **state) {
    *state = create(CLUSTER_NODES);
    return 0;
}

static int teardown(void **state) {
    cluster_destroy(*state);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static void set_debt(struct cluster *cluster, uint32_t node, uint32_t data, uint32_t log) {
    debts[node - 1] = (struct replica_debts){.data = data, .log = log};
    cluster_run(cluster, 40);
}

static void done(struct replica_proposal *self, const struct replica_proposal_result *result) {
    answered += result->status == STATUS_OK;
    latest = result->timestamp;
    mem_free(self);
}

static enum status propose(struct cluster *cluster, uint32_t place, size_t size,
                           enum replica_pace pace) {
    static const uint8_t bytes[LARGE];
    const uint32_t leader = cluster_leader(cluster, place);
    struct replica_proposal *proposal = mem_alloc(sizeof(*proposal));
    *proposal = (struct replica_proposal){
        .payload = slice_make(bytes, size), .shard_epoch = 1, .done = done, .pace = pace};
    const enum status st = replica_propose(cluster_replica(cluster, leader, place), proposal);
    retry_after_ms = proposal->retry_after_ms;
    if (st != STATUS_OK) { mem_free(proposal); }
    cluster_turn(&cluster->nodes[leader - 1]);
    return st;
}

static struct replica_frontiers frontiers(struct cluster *cluster, uint32_t node) {
    struct replica_frontiers out;
    replica_frontiers(cluster_replica(cluster, node, 0), &out);
    return out;
}

TEST(test_replica_debt_of_either_store_refuses_large_writes_only) {
    struct cluster *cluster = *state;
    for (uint32_t log = 0; log < 2; log++) {
        set_debt(cluster, 1, log ? 0 : 950, log ? 1500 : 0);
        assert_string_equal(replica_table_debt(cluster->nodes[0].table).state, "slowed");
        assert_int_equal(propose(cluster, 0, LARGE, REPLICA_PACE_WHOLE), STATUS_OVERLOADED);
        assert_true(retry_after_ms > 0);
        assert_int_equal(propose(cluster, 0, LARGE, REPLICA_PACE_PART), STATUS_OVERLOADED);
        assert_int_equal(propose(cluster, 0, LARGE, REPLICA_PACE_NEVER), STATUS_OK);
        assert_int_equal(propose(cluster, 0, 100, REPLICA_PACE_WHOLE), STATUS_OK);
    }
    set_debt(cluster, 1, 499, 499);
    assert_string_equal(replica_table_debt(cluster->nodes[0].table).state, "free");
    assert_int_equal(propose(cluster, 0, LARGE, REPLICA_PACE_WHOLE), STATUS_OK);
    cluster_run(cluster, 100);
    assert_int_equal(answered, 5);
}

static bool second_is_refused(struct cluster *cluster) {
    assert_int_equal(propose(cluster, 0, LARGE, REPLICA_PACE_WHOLE), STATUS_OK);
    const bool refused = propose(cluster, 0, LARGE, REPLICA_PACE_WHOLE) == STATUS_OVERLOADED;
    cluster_run(cluster, 1000);
    return refused;
}

// A tenth of a second is admitted at once: 2 writes at the least pace, 7 at 16 MiB/s.
TEST(test_replica_debt_paces_by_what_followers_took_too) {
    struct cluster *cluster = *state;
    for (uint32_t i = 0; i < 200; i++) {
        assert_int_equal(propose(cluster, 1, LARGE, REPLICA_PACE_WHOLE), STATUS_OK);
        cluster_run(cluster, 15);
    }
    cluster_run(cluster, 3000);
    set_debt(cluster, 1, 650, 0);
    uint32_t admitted = 0;
    while (propose(cluster, 0, LARGE, REPLICA_PACE_WHOLE) == STATUS_OK) {
        admitted++;
    }
    assert_in_range(admitted, 3, 7);
    cluster_run(cluster, 100);
}

static bool gives_away_but_stays(struct cluster *cluster, enum raft_reason reason) {
    const bool stays = replica_table_give_away(cluster->nodes[0].table, reason);
    cluster_turn(&cluster->nodes[0]);
    cluster_run(cluster, 1000);
    return stays;
}

TEST(test_replica_debt_keeps_a_slow_disk_from_handing_over_to_the_burdened) {
    struct cluster *cluster = *state;
    replica_table_set_disk_lags(cluster->nodes[1].table, true);
    cluster_run(cluster, 100);
    assert_false(second_is_refused(cluster));
    set_debt(cluster, 3, 600, 0);
    cluster_run(cluster, 100);
    assert_true(gives_away_but_stays(cluster, RAFT_REASON_DISK));
    assert_int_equal(cluster_led(cluster, 1), SHARDS / 3);
    assert_int_equal(mark_count("replica.resign.others_are_burdened"), SHARDS / 3);
    set_debt(cluster, 3, 0, 0);
    cluster_run(cluster, 8000);
    assert_true(gives_away_but_stays(cluster, RAFT_REASON_DISK));
    cluster_run(cluster, 2000);
    assert_false(gives_away_but_stays(cluster, RAFT_REASON_DISK));
    assert_int_equal(cluster_led(cluster, 3), 2 * SHARDS / 3);
}

TEST(test_replica_debt_of_others_does_not_keep_a_wrong_clock_leading) {
    struct cluster *cluster = *state;
    set_debt(cluster, 2, 600, 0);
    set_debt(cluster, 3, 600, 0);
    cluster_run(cluster, 100);
    assert_false(gives_away_but_stays(cluster, RAFT_REASON_CLOCK));
    assert_int_equal(cluster_led(cluster, 1), 0);
}

TEST(test_replica_debt_of_a_follower_slows_until_it_resigns) {
    struct cluster *cluster = *state;
    set_debt(cluster, 3, 990, 0);
    assert_true(second_is_refused(cluster));
    assert_non_null(strstr(replica_table_debt_text(cluster->nodes[0].table), "of node 3 "));
    set_debt(cluster, 3, 1000, 0);
    cluster_run(cluster, 1400);
    assert_false(second_is_refused(cluster));
}

TEST_WITH(test_replica_debt_of_a_stranger_slows_nothing, NULL, NULL) {
    struct cluster *cluster = create(2);
    replica_table_add_peer(cluster->nodes[0].table, (struct node_id){3});
    replica_table_add_peer(cluster->nodes[2].table, (struct node_id){1});
    set_debt(cluster, 3, 990, 0);
    assert_true(cluster->nodes[2].sent[PEER_DEBT] > 0);
    assert_false(second_is_refused(cluster));
    cluster_destroy(cluster);
}

// Returns whether a stalled node serves a snapshot that holds a write which it has not applied.
static bool reads_past_its_store(struct cluster *cluster, uint32_t node) {
    set_debt(cluster, node, 1000, 0);
    const uint64_t applied = frontiers(cluster, node).applied;
    assert_int_equal(propose(cluster, 0, 100, REPLICA_PACE_WHOLE), STATUS_OK);
    const struct hlc_ts written = hlc_peek(&cluster->nodes[0].hlc, 0);
    cluster_run(cluster, 100);
    assert_true(frontiers(cluster, node).commit > applied);
    assert_int_equal(frontiers(cluster, node).applied, applied);
    struct replica *replica = cluster_replica(cluster, node, 0);
    struct replica_read read = {0};
    assert_int_equal(node == 1 ? replica_read_begin(replica, &read)
                               : replica_read_closed(replica, &read),
                     STATUS_OK);
    return !hlc_before(read.timestamp, written);
}

TEST(test_replica_debt_stalled_leader_reads_below_what_waits) {
    struct cluster *cluster = *state;
    assert_int_equal(cluster_put(cluster, 0), STATUS_OK);  // renews the ceiling
    assert_false(reads_past_its_store(cluster, 1));
    assert_int_equal(answered, 0);
    set_debt(cluster, 1, 0, 0);
    assert_int_equal(answered, 1);
    assert_int_equal(cluster_led(cluster, 1), SHARDS / CLUSTER_NODES);
}

TEST(test_replica_debt_stalled_follower_closes_only_what_it_applied) {
    struct cluster *cluster = *state;
    assert_int_equal(cluster_put(cluster, 0), STATUS_OK);
    assert_false(reads_past_its_store(cluster, 3));
    assert_int_equal(answered, 1);
    set_debt(cluster, 3, 0, 0);
    assert_false(hlc_before(frontiers(cluster, 3).closed, latest));
}

TEST(test_replica_debt_stall_of_a_second_ends_leaderships) {
    struct cluster *cluster = *state;
    set_debt(cluster, 1, 1000, 0);
    cluster_run(cluster, 900);
    assert_int_equal(cluster_led(cluster, 1), SHARDS / CLUSTER_NODES);
    cluster_run(cluster, 1000);
    assert_int_equal(cluster_led(cluster, 2) + cluster_led(cluster, 3), SHARDS);
    replica_table_set_sick(cluster->nodes[0].table, false);  // the log's disk says nothing of it
    assert_true(cluster->nodes[0].support.withhold);
    set_debt(cluster, 1, 0, 0);
    cluster_run(cluster, 500);
    assert_int_equal(replica_transfer(cluster_replica(cluster, cluster_leader(cluster, 0), 0),
                                      (struct node_id){1}),
                     STATUS_OK);
    cluster_run(cluster, 500);
    assert_int_equal(cluster_leader(cluster, 0), 1);
}

static uint64_t applied_sum(const struct cluster_node *node) {
    uint64_t sum = 0;
    for (uint32_t i = 0; i < SHARDS; i++) {
        sum += node->applied[i];
    }
    return sum;
}

TEST(test_replica_debt_backlog_is_applied_over_several_turns) {
    struct cluster *cluster = *state;
    struct cluster_node *node = &cluster->nodes[2];
    set_debt(cluster, 3, 1000, 0);
    const uint64_t before = applied_sum(node);
    for (uint32_t i = 0; i < 40; i++) {
        assert_int_equal(propose(cluster, i % 2, LARGE, REPLICA_PACE_NEVER), STATUS_OK);
        cluster_run(cluster, 10);
    }
    cluster_run(cluster, 100);
    debts[2].data = 0;
    cluster->now_ns = replica_table_deadline_ns(node->table) + 1000000;
    for (uint32_t turn = 1; turn <= 2; turn++) {
        replica_table_turn(node->table);
        assert_int_equal(applied_sum(node) - before, 16 * turn);
        assert_true(replica_table_deadline_ns(node->table) <= cluster->now_ns);
    }
    replica_table_turn(node->table);
    assert_int_equal(applied_sum(node) - before, 40);
}

TEST(test_replica_debt_full_buffer_pauses_applying_without_throttling) {
    struct cluster *cluster = *state;
    debts[0].buffer_full = true;
    cluster_run(cluster, 40);
    assert_int_equal(propose(cluster, 0, LARGE, REPLICA_PACE_WHOLE), STATUS_OK);
    assert_int_equal(propose(cluster, 0, LARGE, REPLICA_PACE_WHOLE), STATUS_OK);
    cluster_run(cluster, 100);
    assert_int_equal(answered, 0);
    assert_string_equal(replica_table_debt(cluster->nodes[0].table).state, "free");
    set_debt(cluster, 1, 0, 0);
    assert_int_equal(answered, 2);
}

static void propose_without_turn(struct cluster *cluster, uint32_t place) {
    struct replica_proposal *proposal = mem_alloc(sizeof(*proposal));
    *proposal = (struct replica_proposal){SLICE_LITERAL("x"), .shard_epoch = 1, .done = done};
    assert_int_equal(replica_propose(cluster_replica(cluster, 1, place), proposal), STATUS_OK);
}

// A single node commits 40 small entries with large results to one shard, and one to another.
static struct cluster *create_with_backlog(void) {
    struct cluster *cluster = create(1);
    cluster->nodes[0].merged_size = 2 << 20;
    for (uint32_t i = 0; i < 40; i++) {
        propose_without_turn(cluster, 0);
    }
    propose_without_turn(cluster, 1);
    cluster_turn(&cluster->nodes[0]);
    return cluster;
}

TEST_WITH(test_replica_debt_turn_is_limited_without_a_stall, NULL, teardown) {
    struct cluster *cluster = *state = create_with_backlog();
    assert_int_equal(answered, 2);
    assert_true(replica_table_deadline_ns(cluster->nodes[0].table) <= cluster->now_ns);
    cluster_run(cluster, 500);
    assert_int_equal(answered, 41);
}

TEST_WITH(test_replica_debt_busy_shard_shares_the_turns, NULL, teardown) {
    struct cluster *cluster = *state = create_with_backlog();
    const uint64_t before = cluster->nodes[0].applied[1];
    for (uint32_t turn = 0; turn < 2; turn++) {
        propose_without_turn(cluster, 0);
        replica_table_turn(cluster->nodes[0].table);
    }
    assert_true(cluster->nodes[0].applied[1] > before);
    cluster_run(cluster, 500);
}
