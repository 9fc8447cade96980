// SPDX-License-Identifier: Apache-2.0
// The byte budgets of a node. Node 1 leads all shards, unless a test moves one.
#include "controlplane/catalog/catalog.h"
#include "dataplane/base/mem.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_events.h"
#include "dataplane/replica/replica_room.h"
#include "tests/lib/test.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/sim/fleet.h"

#include <stddef.h>
#include <stdint.h>

enum { SHARDS = 8, VALUE = 4000, ENTRY = VALUE + 200, BUDGET = 10 * ENTRY };

static struct fleet *fleet;
static struct replica_budgets budgets;
static uint64_t shards[SHARDS];

static void configure(struct node_core_config *config) {
    config->budgets = budgets;
    config->append_size_max = ENTRY;
    config->snapshot_chunk_size = ENTRY;
    config->digest_interval_ns = 0;
    config->operates = false;
}

static struct slice key_of(uint32_t shard) {
    static uint8_t key[] = {0, 0, 0, 1, 0, 'k'};
    key[4] = (uint8_t)(shard * 256 / SHARDS);
    return slice_make(key, sizeof(key));
}

static struct replica *replica_of(uint32_t node, uint32_t shard) {
    return fleet_replica(fleet, node, shards[shard]);
}

static struct replica_table *table_of(uint32_t node) {
    return node_core_table(fleet->nodes[node].core);
}

static struct replica_frontiers frontiers(uint32_t node, uint32_t shard) {
    struct replica_frontiers out;
    replica_frontiers(replica_of(node, shard), &out);
    return out;
}

static uint64_t logged(uint32_t node) {
    return raftlog_stats(fleet->nodes[node].log).bytes;
}

// Reads the entries, and checks the log's own count against them.
static uint64_t log_size(uint32_t node, uint32_t shard) {
    const struct log_store *log = raftlog_store(fleet->nodes[node].log);
    const struct replica_frontiers f = frontiers(node, shard);
    const struct shard_id id = {shards[shard]};
    uint64_t size = 0;
    for (uint64_t index = f.trim + 1; index <= f.last; index++) {
        struct log_entry entry;
        uint32_t count = 0;
        assert_int_equal(log->read(log->ctx, id, index, index + 1, 1, 1, &entry, &count),
                         STATUS_OK);
        size += entry.record.size;
        log_entry_unref(&entry);
    }
    assert_int_equal(log->size_after(log->ctx, id, 0), size);
    return size;
}

static void lead(uint32_t node, uint64_t shard) {
    for (uint32_t from = 1; from <= 3; from++) {
        struct replica *replica = fleet_replica(fleet, from, shard);
        if (from == node || !replica_is_leader(replica)) { continue; }
        assert_int_equal(replica_transfer(replica, (struct node_id){node}), STATUS_OK);
    }
    fleet_run(fleet, 200);
    assert_true(replica_is_leader(fleet_replica(fleet, node, shard)));
}

static void start(struct replica_budgets wanted) {
    budgets = wanted;
    fleet = fleet_create(3);
    fleet->configure = configure;
    for (uint32_t node = 1; node <= 3; node++) {
        fleet_stop(fleet, node);
        fleet_start(fleet, node);
    }
    fleet_run(fleet, 5000);
    assert_int_equal(fleet_keyspace(fleet, "t", SHARDS), STATUS_OK);
    fleet_run(fleet, 2000);
    lead(1, SHARD_CATALOG.v);
    for (uint32_t i = 0; i < SHARDS; i++) {
        shards[i] = shard_map_find(catalog_shard_map(fleet_catalog(fleet, 1)), key_of(i))->id.v;
        lead(1, shards[i]);
    }
}

// Ends all faults. Every replica must then catch up, and nothing may stay charged.
static void finish(void) {
    fleet->drops = NULL;
    for (uint32_t node = 1; node <= 3; node++) {
        if (fleet->nodes[node].core == NULL) { fleet_start(fleet, node); }
        fleet->nodes[node].holds_sync = false;
        fleet->nodes[node].deaf_to_shard = 0;
    }
    fleet_run(fleet, 15000);
    for (uint32_t node = 1; node <= 3; node++) {
        const struct replica_usage usage = replica_table_usage(table_of(node));
        assert_int_equal(usage.unacked_size + usage.unsynced_size + usage.proposals_size +
                             usage.snapshot_size,
                         0);
        replica_table_check(table_of(node));
        for (uint32_t i = 0; i < SHARDS; i++) {
            assert_int_equal(frontiers(node, i).applied, frontiers(1, i).last);
            (void)log_size(node, i);
        }
    }
    fleet_destroy(fleet);
}

static void on_done(struct replica_proposal *self, const struct replica_proposal_result *result) {
    assert_int_equal(result->status, STATUS_OK);
    mem_free(self);
}

static enum status propose(uint32_t node, uint32_t shard, size_t size) {
    static const uint8_t value[BUDGET];
    const struct command_mutation put = {
        .kind = COMMAND_PUT, .key = key_of(shard), .value = slice_make(value, size)};
    struct command_commit commit = {.mutation_count = 1, .mutations = &put};
    struct codec_writer w = fleet_writer(fleet);
    codec_store_u64(commit.txn.v, ++fleet->txn_count);
    command_commit_encode(&w, &commit);
    struct replica *replica = replica_of(node, shard);
    struct replica_proposal *proposal = mem_alloc(sizeof(*proposal));
    *proposal = (struct replica_proposal){buf_slice(&fleet->payload),
                                          .shard_epoch = replica_descriptor(replica)->epoch,
                                          .done = on_done, .pace = REPLICA_PACE_WHOLE};
    const enum status st = replica_propose(replica, proposal);
    if (st != STATUS_OK) { mem_free(proposal); }
    fleet->nodes[node].touched = true;
    return st;
}

static void write_to(uint32_t shard, uint32_t count) {
    for (uint32_t i = 0; i < count; i++) {
        assert_int_equal(propose(1, shard, VALUE), STATUS_OK);
        fleet_run(fleet, FLEET_STEP_MS);
    }
}

static void write_to_all(uint32_t count) {
    for (uint32_t i = 0; i < SHARDS; i++) {
        write_to(i, count);
    }
    fleet_run(fleet, 100);
}

// --- Memory ---

TEST(test_shards_share_the_cache) {
    start((struct replica_budgets){.cache_size = BUDGET});
    write_to_all(20);
    for (uint32_t node = 1; node <= 3; node++) {
        assert_in_range(replica_table_usage(table_of(node)).cache_size, ENTRY, BUDGET);
        assert_null(raft_entry(replica_raft(replica_of(node, 0)), frontiers(node, 0).last - 5));
    }
    finish();
}

TEST(test_shards_share_the_proposals) {
    start((struct replica_budgets){.proposals_size = BUDGET});
    assert_int_equal(propose(1, 0, BUDGET), STATUS_OK);
    assert_int_equal(propose(1, 1, VALUE), STATUS_OVERLOADED);
    fleet_run(fleet, 100);
    assert_int_equal(propose(1, 1, VALUE), STATUS_OK);
    finish();
}

TEST(test_one_shard_leaves_proposals_to_the_others) {
    start((struct replica_budgets){.proposals_size = BUDGET});
    for (uint32_t i = 0; i < 20; i++) {
        (void)propose(1, 0, VALUE);
    }
    assert_int_equal(propose(1, 0, VALUE), STATUS_OVERLOADED);
    assert_int_equal(propose(1, 1, VALUE), STATUS_OK);
    assert_int_equal(propose(1, 1, VALUE), STATUS_OK);
    finish();
}

// Regression: the first prepare used up the budget, so the second aborted every attempt.
TEST(test_a_commit_may_exceed_the_proposals) {
    static const uint8_t value[BUDGET];
    uint8_t low[SHARD_KEY_SIZE_MAX];
    start((struct replica_budgets){.proposals_size = BUDGET});
    for (uint32_t gateway = 1; gateway <= 2; gateway++) {
        assert_int_equal(fleet_put_pair(fleet, gateway, shard_full_key(1, SLICE_LITERAL("a"), low),
                                        key_of(SHARDS - 1), slice_make(value, sizeof(value))),
                         STATUS_OK);
        fleet_run(fleet, 100);
    }
    finish();
}

// --- Flow control ---

TEST(test_a_returning_peer_gets_one_window) {
    start((struct replica_budgets){.unacked_size = BUDGET});
    fleet_stop(fleet, 3);
    write_to_all(20);
    fleet_run(fleet, 3000);
    assert_int_equal(replica_table_usage(table_of(1)).unacked_size, 0);
    fleet_start(fleet, 3);
    fleet->nodes[3].holds_sync = true;
    fleet_run(fleet, 4000);
    assert_in_range(logged(3), BUDGET, BUDGET + ENTRY);
    finish();
}

TEST(test_probes_carry_no_bulk_data) {
    start((struct replica_budgets){.unacked_size = ENTRY});
    fleet_stop(fleet, 3);
    write_to_all(2);
    fleet_run(fleet, 500);
    fleet_stop(fleet, 1);
    fleet_start(fleet, 1);
    fleet_run(fleet, 5000);
    fleet_start(fleet, 3);
    for (uint32_t step = 0; step < 1000; step++) {
        const uint64_t before = logged(3);
        fleet_run(fleet, FLEET_STEP_MS);
        assert_in_range(logged(3) - before, 0, 4 * ENTRY);
    }
    finish();
}

TEST(test_a_busy_shard_does_not_starve_another) {
    start((struct replica_budgets){.unacked_size = UINT64_C(4) * BUDGET});
    for (uint32_t i = 0; i < 2000; i++) {
        assert_int_equal(propose(1, 0, VALUE), STATUS_OK);
    }
    fleet_run(fleet, 100);
    write_to(1, 1);
    fleet_run(fleet, 50);
    assert_int_equal(frontiers(1, 1).pending, 0);
    assert_true(frontiers(1, 0).pending > 100);
    finish();
}

TEST(test_a_silent_replica_releases_the_link) {
    start((struct replica_budgets){.unacked_size = BUDGET});
    fleet->nodes[3].deaf_to_shard = shards[0];
    write_to_all(20);
    fleet_run(fleet, 2000);
    assert_int_equal(frontiers(3, 1).last, frontiers(1, 1).last);
    finish();
}

TEST(test_the_catalog_passes_full_budgets) {
    start((struct replica_budgets){.unacked_size = BUDGET, .unsynced_size = BUDGET});
    fleet->nodes[3].holds_sync = true;
    write_to_all(5);
    assert_int_equal(fleet_keyspace(fleet, "u", 1), STATUS_OK);
    assert_true(raft_last_index(replica_raft(fleet_replica(fleet, 3, SHARD_CATALOG.v))) >=
                raft_commit_index(replica_raft(fleet_replica(fleet, 1, SHARD_CATALOG.v))));
    finish();
}

TEST(test_leaders_share_the_unsynced_bytes_of_a_follower) {
    start((struct replica_budgets){.unsynced_size = BUDGET});
    lead(2, shards[1]);
    const uint64_t before = logged(3);
    fleet->nodes[3].holds_sync = true;
    write_to(0, 40);
    assert_in_range(logged(3) - before, ENTRY, BUDGET);
    assert_int_equal(propose(2, 1, VALUE), STATUS_OK);
    fleet_run(fleet, 50);
    assert_int_equal(frontiers(3, 1).last, frontiers(2, 1).last);
    finish();
}

TEST(test_dropped_appends_are_resent_after_the_sync) {
    start((struct replica_budgets){.unacked_size = BUDGET, .unsynced_size = BUDGET});
    fleet_stop(fleet, 3);
    write_to(0, 500);
    fleet_start(fleet, 3);
    fleet_run(fleet, 4000);
    assert_int_equal(frontiers(3, 0).last, frontiers(1, 0).last);
    finish();
}

TEST(test_proposals_wait_for_the_sync) {
    start((struct replica_budgets){.unsynced_size = BUDGET});
    const uint64_t before = logged(1);
    fleet->nodes[1].holds_sync = true;
    write_to_all(10);
    assert_in_range(logged(1) - before, ENTRY, BUDGET);
    finish();
}

TEST(test_waiting_proposals_hold_back_the_closed_timestamp) {
    start((struct replica_budgets){.unsynced_size = BUDGET});
    write_to(1, 1);
    fleet_run(fleet, 50);
    fleet->nodes[1].holds_sync = true;
    write_to(0, 10);
    const uint64_t last = frontiers(1, 1).last;
    write_to(1, 1);
    fleet_run(fleet, 200);
    assert_int_equal(frontiers(1, 1).last, last);
    const struct hlc_ts closed = frontiers(2, 1).closed;
    fleet->nodes[1].holds_sync = false;
    fleet_run(fleet, 100);
    assert_true(
        hlc_before(closed, raft_entry(replica_raft(replica_of(2, 1)), last + 1)->timestamp));
    finish();
}

// --- The log ---

TEST(test_the_largest_log_is_truncated_first) {
    start((struct replica_budgets){.log_size = BUDGET, .snapshot_size = BUDGET});
    const uint64_t needed = frontiers(3, 1).last;
    fleet_stop(fleet, 3);
    write_to(1, 3);
    write_to(0, 50);
    fleet_run(fleet, 3000);
    for (uint32_t node = 1; node <= 2; node++) {
        assert_in_range(log_size(node, 0) + log_size(node, 1), BUDGET / 2, BUDGET + 2 * ENTRY);
        assert_true(frontiers(node, 1).trim <= needed);
    }
    finish();
}

TEST(test_an_idle_log_shrinks_with_the_free_space) {
    start((struct replica_budgets){.log_size = 1 << 30});
    fleet_stop(fleet, 3);
    write_to(0, 50);
    fleet_run(fleet, 3000);
    assert_true(log_size(1, 0) / VALUE >= 50);
    replica_table_set_spare(table_of(1), 0);
    fleet_run(fleet, 1000);
    assert_in_range(log_size(1, 0), 1, ENTRY);
    finish();
}

TEST(test_a_large_last_entry_is_truncated) {
    start((struct replica_budgets){.log_size = BUDGET});
    assert_int_equal(propose(1, 0, BUDGET), STATUS_OK);
    fleet_run(fleet, 3000);
    assert_in_range(log_size(2, 0), 1, ENTRY);
    finish();
}

TEST(test_a_live_peer_is_spared_up_to_a_limit) {
    start((struct replica_budgets){.log_size = BUDGET});
    fleet->nodes[3].deaf_to_shard = shards[0];
    write_to(0, 30);
    fleet_run(fleet, 2000);
    assert_true(frontiers(1, 0).trim <= frontiers(3, 0).last);
    write_to(0, 30);
    fleet_run(fleet, 2000);
    assert_in_range(log_size(1, 0), 1, BUDGET + ENTRY);
    finish();
}

static void fill_a_log_that_awaits_a_snapshot(void) {
    start((struct replica_budgets){.unacked_size = BUDGET, .log_size = BUDGET});
    write_to(0, 5);
    fleet_run(fleet, 2000);
    fleet->drops = fleet_is_snapshot;
    const struct state_machine *machine = apply_machine(node_core_apply(fleet->nodes[3].core));
    machine->ingest_begin(machine->ctx, (struct shard_id){shards[0]});
    machine->end(machine->ctx);
    sim_engine_make_durable(fleet->nodes[3].data_engine,
                            sim_engine_sequence(fleet->nodes[3].data_engine));
    fleet_stop(fleet, 3);
    fleet_start(fleet, 3);
    fleet_run(fleet, 1000);
    assert_int_equal(frontiers(3, 0).health, RAFT_HOLLOW);
    for (uint32_t second = 0; second < 10; second++) {
        write_to(0, 5);
        fleet_run(fleet, 1000);
    }
}

TEST(test_a_log_that_awaits_a_snapshot_stops_growing) {
    fill_a_log_that_awaits_a_snapshot();
    assert_in_range(log_size(3, 0), BUDGET, 2 * BUDGET);
    finish();
}

TEST(test_a_new_leader_recovers_its_quorum_with_a_full_log) {
    fill_a_log_that_awaits_a_snapshot();
    fleet_stop(fleet, 1);
    fleet_stop(fleet, 2);
    fleet_start(fleet, 2);
    fleet->drops = NULL;
    fleet_run(fleet, 10000);
    assert_int_equal(propose(2, 0, VALUE), STATUS_OK);
    fleet_run(fleet, 100);
    assert_int_equal(frontiers(2, 0).pending, 0);
    finish();
}

TEST(test_a_full_log_leaves_the_link_to_other_shards) {
    fill_a_log_that_awaits_a_snapshot();
    write_to(0, 30);
    write_to(1, 100);
    fleet_run(fleet, 50);
    assert_int_equal(frontiers(3, 1).last, frontiers(1, 1).last);
    finish();
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
