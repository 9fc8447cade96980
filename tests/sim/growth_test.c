// SPDX-License-Identifier: Apache-2.0
// Saturated clusters with default settings: load spreads over all nodes, and then nothing moves.
// The build sets NODES. GROWTH_TRACE=1 prints the rate and the number of moves over time.
#include "controlplane/catalog/catalog_settings.h"
#include "controlplane/node/node_operations.h"
#include "dataplane/base/mark.h"
#include "dataplane/obs/log.h"
#include "tests/lib/test.h"
#include "tests/sim/traffic.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#ifndef NODES
#define NODES 12
#endif

#define KEY SLICE_LITERAL("\0\0\0\1key")
enum { MINUTE = 60, FIRST = CATALOG_FIRST_DATA_SHARD, HOSTS = 4, TEXT_SIZE = 1 << 16 };
// In minutes. A second of 64 nodes is dear, so they are watched for only twice ranges.busy_ms.
enum { WATCHED = NODES > 12 ? 2 : 5 };

static struct fleet *fleet;
static struct traffic traffic;
static double best_rate;  // of any 10 s
static char text[TEXT_SIZE];

static void set(enum catalog_key key, uint64_t value) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_set_encode(&w, &(struct catalog_set){1, {{key, value}}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
}

// The founders are on hosts of their own.
static uint32_t host_of(uint32_t node) {
    return (node - 1) % HOSTS + 1;
}

static void join(uint32_t count) {
    while (fleet->count < count) {
        fleet->hosts[fleet->count + 1] = host_of(fleet->count + 1);
        assert_int_not_equal(fleet_join(fleet, 1), 0);
    }
}

// Periodic messages between all pairs of nodes take most of the test's time.
static void space_out_messages(struct node_core_config *config) {
    config->gossip_interval_ns = config->support_interval_ns = config->frontier_interval_ns =
        250000000;
}

static void start(uint32_t nodes, uint32_t shards, enum traffic_keys keys) {
    fleet = fleet_create(3);
    fleet->configure = space_out_messages;
    join(nodes);
    fleet_run(fleet, 5000);
    assert_int_equal(fleet_keyspace(fleet, "t", shards), STATUS_OK);
    fleet_run(fleet, 3000);
    assert_int_equal(fleet_put(fleet, 1, KEY, 7), STATUS_OK);
    traffic_init(&traffic, fleet, keys);
    best_rate = 0;
    mark_reset_all();
}

static int teardown(void **state) {
    (void)state;
    fleet->drops = NULL;
    assert_int_equal(fleet_get(fleet, 1, KEY), 7);
    fleet_destroy(fleet);
    return 0;
}

TEST_FIXTURE(NULL, teardown);

static const struct catalog *catalog(void) {
    return fleet_catalog(fleet, 1);
}

static uint32_t shard_count(void) {
    return catalog_shard_count(catalog()) - 1;
}

static uint64_t moves(void) {
    return mark_count("operations.move_by_load");
}

static void check_hosts(void) {
    for (uint32_t i = 1; i < catalog_shard_count(catalog()); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(catalog(), i);
        uint32_t held[HOSTS + 1] = {0};
        for (uint32_t k = 0; k < shard->replica_count; k++) {
            if (shard->replicas[k].role != SHARD_VOTER) { continue; }
            assert_int_equal(held[host_of(shard->replicas[k].node.v)]++, 0);
        }
    }
}

// Returns the mean rate. No 10 s may fall below this share of the best 10 s before them.
static double run_above(uint32_t seconds, double share) {
    double sum = 0;
    double recent = 0;
    for (uint32_t i = 1; i <= seconds; i++) {
        traffic_run(&traffic);
        check_hosts();
        sum += traffic.rate;
        recent += traffic.rate;
        if (i % 10 != 0) { continue; }
        if (getenv("GROWTH_TRACE") != NULL) {
            printf("%4u s: %.2f of the ideal rate, %u shards, %u moves, %u transfers\n",
                   traffic.seconds, recent / 10 / traffic_ideal_rate(&traffic, fleet->count),
                   shard_count(), (unsigned)moves(), (unsigned)mark_count("operations.shed_load"));
        }
        assert_true(recent / 10 >= share * best_rate);
        if (recent / 10 > best_rate) { best_rate = recent / 10; }
        recent = 0;
    }
    return sum / seconds;
}

static double run(uint32_t seconds) {
    return run_above(seconds, 0.8);
}

// A keyspace that is split in advance reaches the ideal rate at best.
static void expect_to_spread(void) {
    for (uint32_t minute = 1; run(MINUTE) < 0.8 * traffic_ideal_rate(&traffic, fleet->count);
         minute++) {
        assert_true(minute < 10);
    }
}

// Shards must stop moving and splitting within ten minutes.
static void expect_to_settle(void) {
    for (uint32_t minute = 1, quiet = 0; quiet < WATCHED; minute++) {
        const uint64_t changes = moves() + shard_count();
        (void)run(MINUTE);
        quiet = moves() + shard_count() == changes ? quiet + 1 : 0;
        assert_true(minute - quiet <= 10);
    }
}

static void add_text(void *ctx, const char *line) {
    (void)ctx;
    const size_t size = strlen(text);
    (void)snprintf(text + size, sizeof(text) - size, "%s\n", line);
}

static bool add_difference(void *ctx, const struct operations_difference *difference) {
    add_text(ctx, difference->why);
    return true;
}

// Asks the last node, which does not lead the catalog.
static bool says(enum operations_subject subject, uint64_t id, const char *words) {
    text[0] = '\0';
    operations_explain(node_core_operations(fleet->nodes[fleet->count].core), subject, id,
                       &(struct operations_listener){NULL, add_difference, add_text, NULL});
    return strstr(text, words) != NULL;
}

// --- Growth

TEST(test_growth_of_one_shard_under_writes) {
    start(NODES, 1, TRAFFIC_UNIFORM);
    expect_to_spread();
    expect_to_settle();
}

#if NODES <= 12
TEST(test_growth_of_one_shard_under_reads) {
    start(NODES, 1, TRAFFIC_UNIFORM);
    traffic.reads = true;
    expect_to_spread();
    expect_to_settle();
}

TEST(test_growth_onto_nodes_that_join_a_saturated_cluster) {
    start(NODES / 2, 2 * NODES, TRAFFIC_UNIFORM);
    (void)run(3 * MINUTE);
    join(NODES);
    expect_to_spread();
    expect_to_settle();
}

TEST(test_growth_gives_a_slow_node_no_more_than_it_can_serve) {
    start(NODES - 1, 4 * (NODES - 1), TRAFFIC_UNIFORM);
    const double before = run(2 * MINUTE);
    traffic.slow_node = NODES;
    join(NODES);
    (void)run_above(4 * MINUTE, 0.6);  // it must be the bottleneck for a while to be recognized
    assert_true(run(MINUTE) >= 0.95 * before);
    expect_to_settle();
}

// No copy ever ends.
TEST(test_growth_cancels_a_move_that_holds_up_a_split) {
    start(NODES, 1, TRAFFIC_UNIFORM);
    while (shard_count() < 2) {
        traffic_run(&traffic);
        assert_in_range(traffic.seconds, 0, 2 * MINUTE);
    }
    set(CATALOG_KEY_SPLITS, 0);
    fleet->drops = fleet_is_snapshot;
    for (uint32_t node = 1; node <= NODES; node++) {
        if (fleet_replica(fleet, node, FIRST) == NULL) { fleet->nodes[node].deaf_to_shard = FIRST; }
    }
    (void)run(3 * MINUTE);
    const struct shard_descriptor *shard = catalog_shard(catalog(), (struct shard_id){FIRST});
    const uint64_t epoch = shard->epoch;
    assert_int_not_equal(shard->target_count, 0);
    assert_true(says(OPERATIONS_ALL, 0, "to spread load: their shard loops were"));
    set(CATALOG_KEY_SPLITS, 1);
    (void)run(MINUTE + 20);
    assert_true(catalog_shard(catalog(), (struct shard_id){FIRST})->epoch > epoch);
}
#endif

// --- Loads that nothing helps

static void expect_no_loss(uint32_t shards, enum traffic_keys keys, const char *reason) {
    start(NODES, shards, keys);
    set(CATALOG_KEY_SPLITS, 0);
    set(CATALOG_KEY_BALANCE, 0);
    const double fixed_rate = run(30);
    set(CATALOG_KEY_SPLITS, 1);
    set(CATALOG_KEY_BALANCE, 1);
    assert_true(run(WATCHED * MINUTE) >= 0.999 * fixed_rate);
    assert_int_equal(shard_count(), shards);
    assert_int_equal(moves(), 0);
    assert_true(says(OPERATIONS_ALL, 0, reason));
}

TEST(test_growth_leaves_a_hot_key_alone) {
    expect_no_loss(NODES, TRAFFIC_HOT_KEY, "because one key gets most requests");
}

TEST(test_growth_leaves_ascending_keys_alone) {
    expect_no_loss(1, TRAFFIC_ASCENDING, "because the load moves through the keys");
}

TEST(test_growth_leaves_transfers_on_one_shard) {
    expect_no_loss(1, TRAFFIC_PAIRS, "because cross-shard transactions would cost more");
}

TEST(test_growth_ignores_bursts) {
    start(3, 6, TRAFFIC_UNIFORM);
    join(NODES);
    for (uint32_t second = 0; second < (WATCHED + 1) * MINUTE; second++) {
        traffic.percent = second % 30 < 5 ? 100 : 5;
        traffic_run(&traffic);
    }
    assert_int_equal(moves(), 0);
    assert_int_equal(shard_count(), 6);
    traffic.percent = 100;
    (void)run(2 * MINUTE);
    assert_int_not_equal(moves(), 0);
    assert_true(says(OPERATIONS_ALL, 0, " ago, a replica moved from node "));
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
