// SPDX-License-Identifier: Apache-2.0
// Node 3 lags while node 1 leads, and its writers never pause.
#include "controlplane/catalog/catalog.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_debt.h"
#include "dataplane/replica/replica_events.h"
#include "dataplane/replica/replica_members.h"
#include "dataplane/replica/replica_room.h"
#include "tests/lib/test.h"
#include "tests/sim/fleet.h"

#include <stddef.h>
#include <stdint.h>
#include <string.h>

enum {
    SHARDS_MAX = 4,
    LAGGING = 3,
    VALUE = 4000,
    STEPS = 1000 / FLEET_STEP_MS,  // in a second; the writers try one value in each
    DEMAND = STEPS * (VALUE + 100),
    QUEUE_MAX = 4096,
    CROWDED_SIZE = 64 << 10,
};

struct queued {
    enum peer_message_type type;
    struct bytes *body;
};

static struct fleet *fleet;
static struct scene {
    uint64_t log_size;  // the budget; 0 = the default
    uint32_t shard_count;
    uint64_t shards[SHARDS_MAX];
    bool repeats;     // one commit over and over, which adds to the log but not to the state
    bool is_learner;  // the lagging node is one, beside the voters 1, 2 and 4
    uint64_t admitted;
    uint64_t refused;
    uint64_t least_admitted;  // in any second
    uint32_t snapshots;
    uint32_t slowed_lines;
    uint32_t too_slow_lines;
    // The lagging node's disk, and the link to it, in bytes per second; 0 = unlimited.
    uint64_t disk_rate;
    uint64_t disk_written;
    uint64_t disk_goal;
    uint64_t link_rate;
    uint64_t link_credit;
    struct env env;  // of node 1, without that link
    struct queued queue[QUEUE_MAX];
    uint64_t queue_head;
    uint64_t queue_tail;
    uint64_t queue_size;
} scene;

// --- The slow parts ---

// As in the transport, liveness messages overtake entries and chunks.
static void send_slowly(void *ctx, struct node_id peer, enum peer_message_type type,
                        struct slice body) {
    if (peer.v != LAGGING || scene.link_rate == 0 || (type != PEER_RAFT && type != PEER_SNAPSHOT)) {
        scene.env.send(ctx, peer, type, body);
        return;
    }
    assert_true(scene.queue_tail - scene.queue_head < QUEUE_MAX);
    scene.queue[scene.queue_tail++ % QUEUE_MAX] = (struct queued){type, bytes_copy(body)};
    scene.queue_size += body.size;
}

static bool is_crowded(void *ctx, struct node_id peer) {
    (void)ctx;
    return peer.v == LAGGING && scene.queue_size > CROWDED_SIZE;
}

static void step_link(void) {
    scene.link_credit = min_u64(scene.link_credit + scene.link_rate / STEPS, scene.queue_size);
    while (scene.queue_head < scene.queue_tail) {
        const struct queued first = scene.queue[scene.queue_head % QUEUE_MAX];
        if (first.body->size > scene.link_credit) { return; }
        scene.env.send(scene.env.ctx, (struct node_id){LAGGING}, first.type,
                       bytes_slice(first.body));
        scene.link_credit -= first.body->size;
        scene.queue_size -= first.body->size;
        scene.queue_head++;
        bytes_unref(first.body);
    }
}

static void step_disk(void) {
    struct fleet_node *node = &fleet->nodes[LAGGING];
    if (scene.disk_rate == 0 || node->core == NULL) { return; }
    const uint64_t logged = raftlog_stats(node->log).bytes;
    scene.disk_written = min_u64(scene.disk_written + scene.disk_rate / STEPS, logged);
    node->holds_sync = scene.disk_written < scene.disk_goal;
    if (!node->holds_sync) { scene.disk_goal = logged; }
}

// --- The scene ---

static void take_line(void *ctx, enum log_level level, const char *line, size_t size) {
    (void)ctx, (void)level, (void)size;
    scene.snapshots += strstr(line, "event=replica.snapshot.sent") != NULL;
    scene.slowed_lines += strstr(line, "event=node.writes.catch_up") != NULL;
    scene.too_slow_lines += strstr(line, "event=replica.too_slow") != NULL;
}

static void configure(struct node_core_config *config) {
    if (scene.disk_rate != 0 || scene.link_rate != 0) { config->budgets.unacked_size = 256 << 10; }
    if (scene.log_size != 0) { config->budgets.log_size = scene.log_size; }
    config->budgets.log_size_min = 0;
    config->budgets.cache_size = 256 << 10;
    config->append_size_max = 128 << 10;
    config->snapshot_chunk_size = 32 << 10;
    config->digest_interval_ns = scene.repeats ? 1000000000 : 0;
    config->operates = false;
}

static struct slice key_of(uint32_t shard) {
    static uint8_t key[] = {0, 0, 0, 1, 0, 'k'};
    key[4] = (uint8_t)(shard * 256 / scene.shard_count);
    return slice_make(key, sizeof(key));
}

static struct replica *leader_of(uint32_t shard) {
    return fleet_replica(fleet, 1, scene.shards[shard]);
}

static struct replica_table *table(void) {
    return node_core_table(fleet->nodes[1].core);
}

static void place_learner(void) {
    const struct shard_descriptor *shard =
        shard_map_find(catalog_shard_map(fleet_catalog(fleet, 1)), key_of(0));
    const struct catalog_place_shard command = {
        shard->id,
        shard->config_epoch,
        4,
        {{{1}, SHARD_VOTER}, {{2}, SHARD_VOTER}, {{4}, SHARD_VOTER}, {{LAGGING}, SHARD_LEARNER}}};
    struct codec_writer w = fleet_writer(fleet);
    catalog_place_shard_encode(&w, &command);
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    fleet_run(fleet, 4000);
    assert_int_equal(replica_members_committed(leader_of(0))->count, 4);
}

static void start(const struct scene *wanted) {
    scene = *wanted;
    scene.shard_count = (uint32_t)max_u64(scene.shard_count, 1);
    scene.least_admitted = UINT64_MAX;
    log_set_sink(take_line, NULL);
    log_set_level(LOG_LEVEL_INFO);
    fleet = fleet_create(3);
    fleet->configure = configure;
    for (uint32_t node = 1; node <= 3; node++) {
        fleet_stop(fleet, node);
        fleet_start(fleet, node);
    }
    fleet_run(fleet, 5000);
    assert_int_equal(fleet_keyspace(fleet, "t", scene.shard_count), STATUS_OK);
    fleet_run(fleet, 2000);
    for (uint32_t i = 0; i < scene.shard_count; i++) {
        const struct shard_map *map = catalog_shard_map(fleet_catalog(fleet, 1));
        scene.shards[i] = shard_map_find(map, key_of(i))->id.v;
        for (uint32_t from = 2; from <= 3; from++) {
            (void)!replica_transfer(fleet_replica(fleet, from, scene.shards[i]),
                                    (struct node_id){1});
        }
        fleet_run(fleet, 200);
        assert_true(replica_is_leader(leader_of(i)));
    }
    if (scene.is_learner) {
        assert_int_equal(fleet_join(fleet, 1), 4);
        fleet_run(fleet, 2000);
        place_learner();
    }
    scene.env = fleet->nodes[1].env;
    fleet->nodes[1].env.send = send_slowly;
    fleet->nodes[1].env.crowded = is_crowded;
}

static int teardown(void **state) {
    (void)state;
    scene.link_credit = scene.queue_size;
    step_link();
    replica_table_check(table());
    fleet_destroy(fleet);
    return 0;
}

TEST_FIXTURE(NULL, teardown);

static void on_done(struct replica_proposal *self, const struct replica_proposal_result *result) {
    (void)result;
    mem_free(self);
}

static void propose(uint32_t shard, size_t size) {
    static uint64_t value[VALUE / sizeof(uint64_t)];  // random, so that snapshots do not shrink
    for (size_t i = 0; i < size / sizeof(value[0]) && !scene.repeats; i++) {
        value[i] = hash64_u64(fleet->txn_count * VALUE + i);
    }
    const struct command_mutation put = {
        .kind = COMMAND_PUT, .key = key_of(shard), .value = slice_make(value, size)};
    struct command_commit commit = {.mutation_count = 1, .mutations = &put};
    struct codec_writer w = fleet_writer(fleet);
    codec_store_u64(commit.txn.v, scene.repeats ? 1 : ++fleet->txn_count);
    command_commit_encode(&w, &commit);
    struct replica_proposal *proposal = mem_alloc(sizeof(*proposal));
    *proposal = (struct replica_proposal){
        buf_slice(&fleet->payload), .shard_epoch = replica_descriptor(leader_of(shard))->epoch,
        .done = on_done, .pace = REPLICA_PACE_WHOLE};
    const enum status st = replica_propose(leader_of(shard), proposal);
    fleet->nodes[1].touched = true;
    if (st == STATUS_OK) {
        scene.admitted++;
        return;
    }
    assert_int_equal(st, STATUS_OVERLOADED);
    assert_in_range(proposal->retry_after_ms, 1, 1000);
    assert_non_null(strstr(replica_table_debt_text(table()), "on node 3 is catching up"));
    assert_string_equal(replica_table_debt(table()).state, "catch_up");
    scene.refused++;
    mem_free(proposal);
}

static void write_for(uint32_t seconds) {
    for (uint32_t second = 0; second < seconds; second++) {
        const uint64_t before = scene.admitted;
        for (uint32_t step = 0; step < STEPS; step++) {
            propose(step % scene.shard_count, VALUE);
            step_link();
            step_disk();
            fleet_run(fleet, FLEET_STEP_MS);
        }
        scene.least_admitted = min_u64(scene.least_admitted, scene.admitted - before);
    }
}

static void miss(uint32_t seconds) {
    fleet_stop(fleet, LAGGING);
    write_for(seconds);
    fleet_start(fleet, LAGGING);
    scene.disk_written = scene.disk_goal = 0;
}

// Every shard must get there, although not at the same moment.
static void write_until_caught_up(uint32_t seconds_max) {
    uint32_t caught_up = 0;
    for (uint32_t second = 0; caught_up + 1 < 1U << scene.shard_count; second++) {
        assert_in_range(second, 0, seconds_max);
        write_for(1);
        for (uint32_t i = 0; i < scene.shard_count; i++) {
            caught_up |= (uint32_t)replica_keeps_up(leader_of(i), (struct node_id){LAGGING}) << i;
        }
    }
}

static uint64_t trim_index(void) {
    struct replica_frontiers out;
    replica_frontiers(leader_of(0), &out);
    return out.trim;
}

static uint64_t match_index(void) {
    return replica_match(leader_of(0), (struct node_id){LAGGING});
}

// --- Sending stored entries ---

TEST(test_many_small_entries_take_few_round_trips_and_are_sent_once) {
    enum { BATCHES = 40, BATCH = 1000 };
    start(&(struct scene){.repeats = true, .log_size = UINT64_C(1) << 30});
    fleet->nodes[LAGGING].holds_sync = true;
    fleet->nodes[LAGGING].side = 1;
    fleet_run(fleet, 2000);
    for (uint32_t i = 1; i <= BATCHES * BATCH; i++) {
        propose(0, 1);
        if (i % BATCH == 0) { fleet_run(fleet, 4 * FLEET_STEP_MS); }
    }
    const uint64_t last = raft_last_index(replica_raft(leader_of(0)));
    const uint64_t sent = fleet->sent[PEER_RAFT];
    const struct log_store *log = raftlog_store(fleet->nodes[1].log);
    const uint64_t size = log->size_after(log->ctx, (struct shard_id){scene.shards[0]}, 0);
    fleet->nodes[LAGGING].side = 0;
    fleet_run(fleet, 4000);
    fleet->nodes[LAGGING].holds_sync = false;
    fleet_run(fleet, 20 * FLEET_STEP_MS);
    assert_true(match_index() >= last);
    assert_in_range(fleet->sent[PEER_RAFT] - sent, size * 9 / 10, size * 11 / 10);
}

// --- Throttling ---

TEST(test_a_fast_node_catches_up_without_throttling) {
    start(&(struct scene){.link_rate = UINT64_C(2) * DEMAND});
    miss(5);
    write_until_caught_up(15);
    assert_int_equal(scene.refused, 0);
}

static void assert_awaited(void) {
    miss(3);
    write_until_caught_up(90);
    assert_in_range(scene.least_admitted, STEPS / 3, STEPS * 2 / 3);
    assert_int_equal(scene.slowed_lines, 1);
    assert_int_equal(scene.snapshots, 0);
}

TEST(test_a_node_with_a_slower_disk_catches_up) {
    start(&(struct scene){.disk_rate = DEMAND * 2 / 3});
    assert_awaited();
    scene.disk_rate *= 100;
    write_for(5);
    assert_string_equal(replica_table_debt(table()).state, "free");
}

TEST(test_a_node_with_a_slower_link_catches_up) {
    start(&(struct scene){.link_rate = DEMAND * 2 / 3});
    assert_awaited();
}

TEST(test_several_shards_catch_up_over_one_link) {
    start(&(struct scene){.link_rate = DEMAND * 2 / 3, .shard_count = SHARDS_MAX});
    assert_awaited();
}

TEST(test_a_node_that_dies_releases_the_writers) {
    start(&(struct scene){.link_rate = DEMAND * 2 / 3});
    miss(3);
    assert_int_equal(scene.refused, 0);
    write_for(10);
    assert_true(scene.refused > 0);
    fleet_stop(fleet, LAGGING);
    write_for(3);
    scene.refused = 0;
    write_for(5);
    assert_int_equal(scene.refused, 0);
}

TEST(test_a_node_that_is_too_slow_holds_neither_writers_nor_the_log) {
    start(&(struct scene){.disk_rate = DEMAND / 6});
    write_for(20);
    assert_int_equal(scene.refused, 0);
    assert_int_equal(scene.too_slow_lines, 1);
    replica_table_shrink_logs(table(), 10);
    assert_true(trim_index() > match_index());
}

// --- Learners ---

TEST(test_a_move_leaves_the_writers_four_fifths_of_their_rate) {
    start(&(struct scene){.link_rate = DEMAND * 9 / 10, .is_learner = true});
    miss(3);
    write_until_caught_up(90);
    assert_in_range(scene.least_admitted, STEPS * 4 / 5, STEPS * 9 / 10);
}

TEST(test_a_move_to_a_much_slower_node_still_finishes) {
    start(&(struct scene){.link_rate = DEMAND * 2 / 3, .is_learner = true});
    miss(1);
    write_for(15);
    assert_true(scene.least_admitted >= STEPS * 4 / 5);
    write_until_caught_up(120);
    assert_int_equal(scene.snapshots, 0);
}

TEST(test_a_learner_that_replaces_a_dead_voter_is_awaited_at_once) {
    start(&(struct scene){.link_rate = DEMAND * 2 / 3, .is_learner = true});
    fleet_stop(fleet, 4);
    miss(3);
    write_for(10);
    assert_true(scene.least_admitted <= STEPS * 2 / 3);
    write_until_caught_up(80);
}

// --- Snapshots ---

TEST(test_a_full_log_index_keeps_the_entries_of_a_catch_up) {
    start(&(struct scene){.link_rate = DEMAND * 2 / 3});
    miss(3);
    write_for(15);
    replica_table_shrink_logs(table(), 10);
    assert_true(trim_index() <= match_index());
}

// At the full write rate, the log would outgrow four times its budget during each transfer.
TEST(test_one_snapshot_is_enough_for_a_slower_node) {
    start(&(struct scene){.link_rate = DEMAND / 2, .log_size = UINT64_C(5) * DEMAND});
    miss(12);
    assert_true(trim_index() > match_index());
    write_until_caught_up(300);
    assert_int_equal(scene.snapshots, 1);
}

TEST(test_a_snapshot_replaces_a_larger_log) {
    start(&(struct scene){.repeats = true, .log_size = UINT64_C(32) * DEMAND});
    miss(8);
    write_until_caught_up(10);
    assert_int_equal(scene.snapshots, 1);
}

TEST(test_the_log_is_kept_if_the_snapshot_is_larger) {
    start(&(struct scene){.repeats = true, .log_size = UINT64_C(32) * DEMAND});
    scene.repeats = false;
    write_for(10);
    scene.repeats = true;
    fleet_run(fleet, 30000);
    miss(8);
    write_until_caught_up(10);
    assert_int_equal(scene.snapshots, 0);
}
