// SPDX-License-Identifier: Apache-2.0
// Automatic splits and leaders on three nodes in virtual time. A request costs 1 ms of loop time.
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/catalog/catalog_settings.h"
#include "controlplane/node/node_core.h"
#include "controlplane/node/node_operations.h"
#include "controlplane/operations/operations_load.h"
#include "dataplane/base/mark.h"
#include "tests/lib/test.h"
#include "tests/sim/fleet.h"
#include "txn/heat/heat.h"

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#define KEY(text) SLICE_LITERAL("\0\0\0\1" text)
#define SECOND_NS UINT64_C(1000000000)
enum { LEFT = CATALOG_FIRST_DATA_SHARD, RIGHT, SECOND = 1000 };

static struct fleet *fleet;
static uint32_t requests;

static void set(enum catalog_key key, uint64_t value) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_set_encode(&w, &(struct catalog_set){1, {{key, value}}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
}

static int setup(void **state) {
    (void)state;
    fleet = fleet_create(3);
    fleet_run(fleet, 5 * SECOND);
    assert_int_equal(fleet_keyspace(fleet, "some", 1), STATUS_OK);
    set(CATALOG_KEY_RANGES_BUSY_PERCENT, 2);
    fleet_run(fleet, 3 * SECOND);
    for (uint32_t node = 1; node <= 3; node++) {
        heat_set_request_cost(node_core_heat(fleet->nodes[node].core), SECOND_NS / 1000);
    }
    mark_reset_all();
    return 0;
}

static int teardown(void **state) {
    (void)state;
    fleet_destroy(fleet);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static uint32_t leader_of(uint64_t shard) {
    uint64_t term = 0;
    return replica_leader(fleet_replica(fleet, 1, shard), &term).v;
}

// Cycles through `keys` keys until a shard has split by load. Returns false if none did in time.
static bool splits_within(uint32_t seconds, uint32_t keys) {
    const uint64_t end_ns = fleet->now_ns + seconds * SECOND_NS;
    while (fleet->now_ns < end_ns && mark_count("node.split_by_load") == 0) {
        char key[16] = {[3] = 1};
        (void)snprintf(key + 4, sizeof(key) - 4, "%05u", requests++ % keys);
        assert_int_equal(fleet_get(fleet, 1, slice_make(key, 9)), 0);
        fleet_run(fleet, 10);
    }
    return mark_count("node.split_by_load") > 0;
}

static struct slice expect_reason(const char *reason) {
    struct node_hot_shard hot[NODE_HOT_SHARDS_MAX];
    assert_int_equal(node_core_hot_shards(fleet->nodes[leader_of(LEFT)].core, hot), 1);
    assert_string_equal(operations_obstacle_name(hot[0].obstacle), reason);
    return hot[0].key;
}

TEST(test_node_load_splits_after_a_minute_and_transfers_the_right_half) {
    assert_false(splits_within(58, 4));
    (void)expect_reason("observing");
    assert_true(splits_within(20, 4));
    fleet_run(fleet, SECOND / 2);
    assert_true(slice_equal(bytes_slice(replica_descriptor(fleet_replica(fleet, 1, RIGHT))->start),
                            KEY("00002")));
    assert_int_not_equal(leader_of(RIGHT), 0);
    assert_int_not_equal(leader_of(RIGHT), leader_of(LEFT));
}

TEST(test_node_load_explains_why_a_shard_stays_whole) {
    set(CATALOG_KEY_RANGES_BUSY_MS, UINT64_C(4) * SECOND);
    assert_false(splits_within(20, 1));
    assert_true(slice_equal(expect_reason("hot_key"), KEY("00000")));
    assert_false(splits_within(20, UINT32_MAX));
    (void)expect_reason("sequential");
    set(CATALOG_KEY_SPLITS, 0);
    assert_false(splits_within(20, 4));
    (void)expect_reason("disabled");
    set(CATALOG_KEY_SPLITS, 1);
    assert_true(splits_within(10, 4));
}

static enum status split_status;

static void on_split(struct node_split_call *call, enum status status,
                     const struct command_split *answer, struct slice text) {
    (void)call, (void)answer, (void)text;
    split_status = status;
}

static enum status split(struct slice key) {
    struct node_split_call call = {key, .deadline_ns = fleet->now_ns + SECOND_NS, .done = on_split};
    split_status = STATUS_COUNT;
    node_core_split(fleet->nodes[1].core, &call);
    fleet->nodes[1].touched = true;
    fleet_run(fleet, 2 * SECOND);
    return split_status;
}

// The right shard has not really ceded, so the merge never finishes.
TEST(test_node_load_splits_no_shard_of_a_merging_pair) {
    set(CATALOG_KEY_RANGES_BUSY_MS, UINT64_C(4) * SECOND);
    assert_int_equal(split(KEY("m")), STATUS_OK);
    struct codec_writer w = fleet_writer(fleet);
    catalog_report_cede_encode(&w, (struct shard_id){RIGHT}, 2);
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    assert_false(splits_within(20, 4));
    (void)expect_reason("changing");
    assert_int_equal(split(KEY("c")), STATUS_FAILED_PRECONDITION);
    assert_int_equal(split(KEY("t")), STATUS_FAILED_PRECONDITION);
}

// --- Transactions

static struct slice key_of(uint32_t number, char key[16]) {
    key[3] = 1;
    (void)snprintf(key + 4, 12, "%05u", number);
    return slice_make(key, 9);
}

static void put_pair(uint32_t low, uint32_t high, size_t size) {
    static const uint8_t value[20000];
    assert_int_equal(fleet_put_pair(fleet, 1, key_of(low, (char[16]){0}),
                                    key_of(high, (char[16]){0}), slice_make(value, size)),
                     STATUS_OK);
}

// Commits to each pair of four keys in turn, after two gets.
static void transfer_for(uint32_t seconds) {
    static const uint32_t PAIRS[][2] = {{0, 1}, {0, 2}, {0, 3}, {1, 2}, {1, 3}, {2, 3}};
    const uint64_t end_ns = fleet->now_ns + seconds * SECOND_NS;
    while (fleet->now_ns < end_ns) {
        const uint32_t *pair = PAIRS[requests++ % 6];
        (void)fleet_get(fleet, 1, key_of(pair[0], (char[16]){0}));
        (void)fleet_get(fleet, 1, key_of(pair[1], (char[16]){0}));
        put_pair(pair[0], pair[1], sizeof(uint64_t));
    }
}

static uint32_t data_shards(void) {
    return catalog_shard_count(fleet_catalog(fleet, 1)) - 1;
}

TEST(test_node_load_keeps_transfers_on_one_shard) {
    set(CATALOG_KEY_RANGES_BUSY_MS, UINT64_C(4) * SECOND);
    transfer_for(30);
    assert_int_equal(data_shards(), 1);
    (void)expect_reason("spanning");
}

TEST(test_node_load_merges_a_harmful_split_back) {
    set(CATALOG_KEY_RANGES_BUSY_MS, UINT64_C(4) * SECOND);
    assert_true(splits_within(20, 4));
    transfer_for(30);
    assert_int_equal(data_shards(), 1);
    mark_reset_all();
    assert_false(splits_within(30, 4));
    (void)expect_reason("spanning");
}

static struct operations_usage usage_at(uint32_t node) {
    return operations_usage_of(node_core_operations(fleet->nodes[node].core),
                               catalog_shard(fleet_catalog(fleet, node), (struct shard_id){LEFT}));
}

TEST(test_node_load_leads_manual_splits_together) {
    set(CATALOG_KEY_RANGES_BUSY_MS, UINT64_C(4) * SECOND);
    set(CATALOG_KEY_PLACEMENT_SETTLE_MS, 0);
    assert_int_equal(split(KEY("00002")), STATUS_OK);
    const uint32_t leader = leader_of(LEFT);
    if (leader_of(RIGHT) == leader) {
        assert_int_equal(
            replica_transfer(fleet_replica(fleet, leader, RIGHT), (struct node_id){leader % 3 + 1}),
            STATUS_OK);
    }
    transfer_for(30);
    assert_int_equal(mark_count("operations.gather"), 1);
    assert_int_equal(leader_of(LEFT), leader_of(RIGHT));
    assert_int_equal(data_shards(), 2);
    const struct operations_usage usage = usage_at(3);
    assert_in_range((uint64_t)(100 * usage.crossing / usage.commits), 75, 85);
    fleet_run(fleet, 70 * SECOND);
    assert_true(usage_at(leader_of(LEFT)).commits <= 0);
}

// The middle is at key 40. Three tenants have the keys from 0, 30 and 70.
TEST(test_node_load_splits_by_size_between_tenants) {
    set(CATALOG_KEY_RANGES_BUSY_PERCENT, 100);
    set(CATALOG_KEY_RANGES_SIZE_MAX_MB, 1);
    set(CATALOG_KEY_SPLITS, 0);
    for (uint32_t i = 0; i < 80; i += 2) {
        put_pair(i, i + 1, 18000);
    }
    for (uint32_t i = 0; i < 2000 && data_shards() == 1; i++) {
        if (i == 200) { set(CATALOG_KEY_SPLITS, 1); }
        put_pair(0, 29, 0);
        put_pair(30, 69, 0);
        put_pair(70, 79, 0);
    }
    assert_int_equal(data_shards(), 2);
    assert_true(
        slice_equal(bytes_slice(catalog_shard_at(fleet_catalog(fleet, 1), 2)->start), KEY("0003")));
}

// The middle of the whole is key 80, which the manual split gives to the right half.
TEST(test_node_load_discards_the_keys_of_a_shard_that_has_split) {
    set(CATALOG_KEY_RANGES_BUSY_PERCENT, 100);
    set(CATALOG_KEY_RANGES_SIZE_MAX_MB, 1);
    set(CATALOG_KEY_SPLITS, 0);
    for (uint32_t i = 0; i < 160; i += 2) {
        put_pair(i, i + 1, 18000);
    }
    for (uint32_t i = 0; mark_count("node.size_split_sampled") == 0; i++) {
        assert_in_range(i, 0, 5000);
        if (i == 600) { set(CATALOG_KEY_SPLITS, 1); }
        put_pair(0, 1, 0);
    }
    assert_int_equal(split(KEY("00070")), STATUS_OK);
    fleet_run(fleet, 20 * SECOND);
    const struct shard_descriptor *holder =
        catalog_shard_holding(fleet_catalog(fleet, 1), KEY("00080"));
    assert_true(slice_equal(bytes_slice(holder->start), KEY("00070")));
}
