// SPDX-License-Identifier: Apache-2.0
// Fair sharing on whole nodes. Node 1 leads both shards of the greedy keyspace, and the quiet one.
#include "controlplane/node/node_limits.h"
#include "dataplane/base/cluster_version.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_range.h"
#include "dataplane/replica/replica_table.h"
#include "dataplane/replica/replica_turns.h"
#include "tests/lib/test.h"
#include "tests/sim/fleet.h"
#include "txn/gateway/gateway_bulk.h"

#include <stddef.h>
#include <stdint.h>

#define GREEDY_KEY SLICE_LITERAL("\0\0\0\1k")
#define SECOND_KEY SLICE_LITERAL("\0\0\0\1\xff")
#define QUIET_KEY  SLICE_LITERAL("\0\0\0\2k")
#define TIMEOUT_NS UINT64_C(5000000000)
// A quantum admits TURN small commits. A burst is more than a replica hands to Raft at once.
enum { NODES = 3, TURN = 4, QUANTUM = TURN * (SHARD_COMMIT_COST + SHARD_ROW_COST), BURST = 600 };
enum { STEPS_MAX = 1000 };

static struct fleet *fleet;
static uint32_t running;
static uint32_t through;    // the gateway of the requests that follow
static bool is_background;  // and their flag

struct client {
    struct router_call call;  // first
    struct buf payload;
};

static struct replica *replica_of(uint32_t node, struct slice key) {
    const struct shard_map *map = catalog_shard_map(fleet_catalog(fleet, 1));
    return fleet_replica(fleet, node, shard_map_find(map, key)->id.v);
}

static void lead(uint32_t node, struct slice key) {
    for (uint32_t from = 1; from <= NODES; from++) {
        if (from == node || !replica_is_leader(replica_of(from, key))) { continue; }
        assert_int_equal(replica_transfer(replica_of(from, key), (struct node_id){node}),
                         STATUS_OK);
    }
    fleet_run(fleet, 200);
    assert_true(replica_is_leader(replica_of(node, key)));
}

static void configure(struct node_core_config *config) {
    config->calls_max = config->served_max = 4 * BURST;
    config->digest_interval_ns = 0;
    config->operates = false;
}

static int setup(void **state) {
    (void)state;
    running = 0;
    through = 1;
    is_background = false;
    fleet = fleet_create(NODES);
    fleet->configure = configure;
    for (uint32_t node = 1; node <= NODES; node++) {
        fleet_stop(fleet, node);
        fleet_start(fleet, node);
    }
    fleet_run(fleet, 5000);
    assert_int_equal(fleet_keyspace(fleet, "greedy", 2), STATUS_OK);
    assert_int_equal(fleet_keyspace(fleet, "quiet", 1), STATUS_OK);
    fleet_run(fleet, 2000);
    lead(1, GREEDY_KEY);
    lead(1, SECOND_KEY);
    lead(1, QUIET_KEY);
    node_core_share_fairly(fleet->nodes[1].core, QUANTUM);
    return 0;
}

// Every commit must succeed in the end.
static int teardown(void **state) {
    (void)state;
    fleet->nodes[1].holds_sync = false;
    fleet_run(fleet, 4000);
    assert_int_equal(running, 0);
    replica_table_check(node_core_table(fleet->nodes[1].core));
    fleet_destroy(fleet);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static void on_done(struct router_call *call, const struct router_result *result) {
    assert_int_equal(result->status, STATUS_OK);
    running--;
    buf_deinit(&((struct client *)call)->payload);
    mem_free(call);
}

static struct client *create_client(struct codec_writer *out_payload) {
    struct client *client = mem_alloc(sizeof(*client));
    buf_init(&client->payload, COMMAND_PAYLOAD_SIZE_MAX);
    *out_payload = codec_rewrite(&client->payload);
    return client;
}

static void start(struct client *client, enum command_kind kind, struct slice first,
                  struct slice last) {
    client->call = (struct router_call){kind,
                                        first,
                                        last,
                                        .payload = buf_slice(&client->payload),
                                        .deadline_ns = fleet->now_ns + TIMEOUT_NS,
                                        .done = on_done,
                                        .is_background = is_background};
    running++;
    gateway_start(node_core_gateway(fleet->nodes[through].core), &client->call);
    fleet->nodes[through].touched = true;
}

static void start_commit(const struct command_mutation *puts, uint32_t count) {
    struct codec_writer w;
    struct client *client = create_client(&w);
    struct command_commit commit = {.mutation_count = count, .mutations = puts};
    codec_store_u64(commit.txn.v, ++fleet->txn_count);
    command_commit_encode(&w, &commit);
    start(client, COMMAND_COMMIT, puts[0].key, puts[count - 1].key);
}

static void start_puts(struct slice key, uint32_t count, size_t size) {
    static const uint8_t value[SHARD_BULK_COST];
    const struct command_mutation put = {COMMAND_PUT, key, .value = slice_make(value, size)};
    for (uint32_t i = 0; i < count; i++) {
        start_commit(&put, 1);
    }
}

static struct replica_frontiers frontiers(struct slice key) {
    struct replica_frontiers out;
    replica_frontiers(replica_of(1, key), &out);
    return out;
}

// Returns how many new puts enter the shard's log before node 1 finishes a sync.
static uint64_t admitted(struct slice key, uint32_t count, size_t size) {
    const uint64_t before = frontiers(key).last;
    fleet->nodes[1].holds_sync = true;
    start_puts(key, count, size);
    fleet->nodes[1].touched = true;
    fleet_run(fleet, 2 * FLEET_STEP_MS);
    return frontiers(key).last - before;
}

static void drain(void) {
    fleet->nodes[1].holds_sync = false;
    for (uint32_t step = 0; running > 0; step++) {
        assert_in_range(step, 0, STEPS_MAX);
        fleet_run(fleet, FLEET_STEP_MS);
    }
    fleet_run(fleet, 20);
}

static void read_from(struct slice key) {
    assert_int_not_equal(fleet_get(fleet, 1, key), UINT64_MAX);
    fleet_run(fleet, 20);
}

TEST(test_a_keyspace_waits_only_while_another_is_active) {
    assert_int_equal(admitted(GREEDY_KEY, BURST, 0), BURST);
    drain();
    read_from(QUIET_KEY);
    const uint64_t waits = mark_count("replica.turns.waits");
    assert_int_equal(admitted(GREEDY_KEY, BURST, 0), TURN);
    assert_int_equal(mark_count("replica.turns.waits"), waits + 1);
    drain();
    fleet_run(fleet, 1000);
    assert_int_equal(admitted(GREEDY_KEY, BURST, 0), BURST);
}

TEST(test_a_turn_is_for_all_shards_of_one_keyspace) {
    read_from(QUIET_KEY);
    assert_int_equal(admitted(GREEDY_KEY, BURST, 0), TURN);
    assert_int_equal(admitted(SECOND_KEY, 1, 0), 0);
    assert_int_equal(admitted(QUIET_KEY, 1, 0), 1);
}

static void ignore_result(struct replica_proposal *proposal,
                          const struct replica_proposal_result *result) {
    (void)proposal, (void)result;
}

// Regression: it waited behind all commits, while the shard served nothing.
TEST(test_a_change_of_the_range_waits_for_no_turn) {
    static struct replica_proposal cede = {.done = ignore_result};
    read_from(QUIET_KEY);
    assert_int_equal(admitted(SECOND_KEY, BURST, 0), TURN);
    assert_int_equal(replica_propose_cede(replica_of(1, SECOND_KEY), HLC_ZERO, &cede), STATUS_OK);
    assert_int_equal(admitted(SECOND_KEY, 0, 0), BURST - TURN + 1);
}

TEST(test_the_shards_of_a_keyspace_take_turns) {
    read_from(QUIET_KEY);
    assert_int_equal(admitted(GREEDY_KEY, BURST, 0), TURN);
    assert_int_equal(admitted(SECOND_KEY, 1, 0), 0);
    fleet->nodes[1].holds_sync = false;
    fleet->nodes[1].sync_ms = FLEET_STEP_MS;
    for (uint32_t step = 0; frontiers(SECOND_KEY).pending > 0; step++) {
        assert_in_range(step, 0, STEPS_MAX);
        fleet_run(fleet, FLEET_STEP_MS);
    }
    assert_true(frontiers(GREEDY_KEY).pending > BURST / 2);
}

TEST(test_a_keyspace_that_is_led_elsewhere_competes) {
    lead(2, QUIET_KEY);
    assert_int_equal(fleet_put(fleet, 2, QUIET_KEY, 1), STATUS_OK);
    assert_int_equal(admitted(GREEDY_KEY, BURST, 0), TURN);
}

// Regression: with slow syncs, one read in another keyspace cost two thirds of the throughput.
TEST(test_the_quantum_grows_with_the_latency_of_the_disk) {
    fleet->nodes[1].sync_ms = 20;
    assert_int_equal(fleet_put(fleet, 1, QUIET_KEY, 1), STATUS_OK);
    fleet_run(fleet, 100);
    assert_in_range(admitted(GREEDY_KEY, BURST, 0), 10 * TURN, 20 * TURN);
}

TEST(test_a_shard_without_a_quorum_holds_up_no_other) {
    read_from(QUIET_KEY);
    const uint64_t shard = replica_shard(replica_of(1, GREEDY_KEY)).v;
    fleet->nodes[2].deaf_to_shard = fleet->nodes[3].deaf_to_shard = shard;
    start_puts(GREEDY_KEY, 100, 0);
    start_puts(SECOND_KEY, 100, 0);
    fleet_run(fleet, 400);
    assert_int_equal(running, 100);
    fleet->nodes[2].deaf_to_shard = fleet->nodes[3].deaf_to_shard = 0;
}

TEST(test_waiting_commits_go_to_the_next_leader) {
    read_from(QUIET_KEY);
    assert_int_equal(admitted(GREEDY_KEY, BURST, 0), TURN);
    assert_int_equal(replica_transfer(replica_of(1, GREEDY_KEY), (struct node_id){2}), STATUS_OK);
    drain();
    assert_true(replica_is_leader(replica_of(2, GREEDY_KEY)));
}

TEST(test_bulk_commits_yield_to_smaller_ones_on_their_shard) {
    assert_int_equal(admitted(GREEDY_KEY, 10, SHARD_BULK_COST), 10);
    drain();
    read_from(SECOND_KEY);
    assert_int_equal(admitted(GREEDY_KEY, 10, SHARD_BULK_COST), 1);
    assert_int_equal(admitted(GREEDY_KEY, 100, 0), 100);
}

static void scan_second_shard(void) {
    struct codec_writer w;
    struct client *client = create_client(&w);
    command_scan_encode(&w, &(struct command_scan){.start = SECOND_KEY, .row_limit = 1});
    start(client, COMMAND_SCAN, SECOND_KEY, SLICE_EMPTY);
    drain();
}

static void read_both_shards(void) {
    const struct slice keys[] = {GREEDY_KEY, SECOND_KEY};
    struct codec_writer w;
    struct client *client = create_client(&w);
    command_read_encode(&w, &(struct command_read){.key_count = 2, .keys = keys});
    start(client, COMMAND_READ, GREEDY_KEY, SECOND_KEY);
    drain();
}

static void write_one_shard(void) {
    start_puts(SECOND_KEY, 1, 1);
    drain();
}

static void write_both_shards(void) {
    start_commit((struct command_mutation[]){{COMMAND_PUT, .key = GREEDY_KEY},
                                             {COMMAND_PUT, .key = SECOND_KEY}},
                 2);
    drain();
}

static bool has_other_clients(uint32_t keyspace) {
    return gateway_has_other_clients(node_core_gateway(fleet->nodes[1].core), keyspace);
}

// Regression: a range delete sent one commit per log sync, although it had the cluster to itself.
TEST(test_bulk_commits_do_not_yield_to_a_background_scan) {
    is_background = true;
    scan_second_shard();
    assert_int_equal(admitted(GREEDY_KEY, 10, SHARD_BULK_COST), 10);
}

TEST(test_a_job_pauses_only_for_foreground_requests_through_any_gateway) {
    void (*const requests[])(void) = {scan_second_shard, read_both_shards, write_one_shard,
                                      write_both_shards};
    for (through = 1; through <= 2; through++) {
        for (size_t i = 0; i < sizeof(requests) / sizeof(*requests); i++) {
            is_background = true;
            requests[i]();
            assert_false(has_other_clients(1));
            is_background = false;
            requests[i]();
            assert_true(has_other_clients(1));
            fleet_run(fleet, 1100);
        }
    }
}

// A restore from a live keyspace reads one, and writes another.
TEST(test_a_job_pauses_for_another_keyspace_unless_that_has_only_background_reads) {
    is_background = true;
    scan_second_shard();
    assert_false(has_other_clients(2));
    write_one_shard();
    assert_true(has_other_clients(2));
}

// A node of the previous release would reject the message.
TEST(test_a_gateway_forwards_the_flag_only_after_the_upgrade) {
    (void)teardown(NULL);
    const uint32_t version = fleet_version;
    fleet_version = CLUSTER_VERSION_BACKGROUND - 1;
    (void)setup(NULL);
    is_background = true;
    write_both_shards();
    assert_false(has_other_clients(1));
    through = 2;
    write_both_shards();
    assert_true(has_other_clients(1));
    fleet_version = version;
}

TEST(test_an_index_change_does_not_wait_behind_the_pauses_of_other_jobs) {
    enum { MS = 1000000 };
    struct replica_table *table = node_core_table(fleet->nodes[1].core);
    for (int i = 0; i < 100; i++) {
        replica_table_note_busy(table, 0, UINT64_C(10) * MS);
        (void)replica_table_reserve_pause(table, SHARD_QUANTUM);
    }
    assert_in_range(gateway_pause_after_rows_ns(node_core_gateway(fleet->nodes[1].core), 200),
                    10 * MS, 11 * MS);
}

TEST(test_pauses_end_a_multiple_of_the_work_apart) {
    enum { MS = 1000000 };
    struct replica_table *table = node_core_table(fleet->nodes[1].core);
    assert_int_equal(replica_table_reserve_pause(table, SHARD_QUANTUM), 0);
    for (uint64_t i = 1; i <= 2; i++) {
        replica_table_note_busy(table, 0, MS);
        assert_int_equal(replica_table_reserve_pause(table, SHARD_QUANTUM), 3 * i * MS);
    }
    // A loop that other clients saturate still admits a quantum every 20 ms.
    replica_table_note_busy(table, 0, UINT64_C(1000) * MS);
    assert_int_equal(replica_table_reserve_pause(table, SHARD_QUANTUM), 26 * MS);
    // One turn may finish several commits, which share its work.
    assert_int_equal(replica_table_reserve_pause(table, SHARD_QUANTUM), 46 * MS);
    for (int i = 0; i < 50; i++) {
        replica_table_note_busy(table, 0, UINT64_C(10) * MS);
        (void)replica_table_reserve_pause(table, SHARD_QUANTUM);
    }
    assert_int_equal(replica_table_reserve_pause(table, SHARD_QUANTUM), 1000 * MS);
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
