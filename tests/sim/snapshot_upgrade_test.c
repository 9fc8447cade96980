// SPDX-License-Identifier: Apache-2.0
// Compressed snapshots: after an upgrade in the middle of one, and in the shard's status.
#include "controlplane/catalog/catalog.h"
#include "dataplane/base/mark.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_table.h"
#include "tests/lib/test.h"
#include "tests/sim/fleet.h"

enum { RECEIVER = 3, PAIRS = 100, VALUE_SIZE = 2000, BYTES_PER_S = 40000 };

static struct fleet *fleet;
static uint64_t shard;
static uint64_t bytes_per_s;

static void configure(struct node_core_config *config) {
    config->snapshot_chunk_size = 8 << 10;
    config->snapshot_bytes_per_s = bytes_per_s;
    config->operates = false;
}

static struct slice key_of(uint32_t number, uint8_t out[6]) {
    codec_store_u32(out, 0);
    out[3] = 1;
    out[4] = (uint8_t)(number >> 8);
    out[5] = (uint8_t)number;
    return slice_make(out, 6);
}

static struct replica_frontiers frontiers_of(uint32_t node) {
    struct replica_frontiers out = {0};
    struct replica *replica = fleet_replica(fleet, node, shard);
    if (replica != NULL) { replica_frontiers(replica, &out); }
    return out;
}

static void start(uint32_t version, uint64_t rate) {
    static const uint8_t value[VALUE_SIZE];
    uint8_t keys[2][6];
    log_set_level(LOG_LEVEL_ERROR);
    bytes_per_s = rate;
    fleet_version = version;
    fleet = fleet_create(3);
    fleet->configure = configure;
    fleet->trim_lag_max = 4;
    for (uint32_t node = 1; node <= 3; node++) {
        fleet_stop(fleet, node);
        fleet->nodes[node].versions = (struct node_versions){fleet_version, fleet_version};
        fleet->nodes[node].flushes = true;
        fleet_start(fleet, node);
    }
    fleet_run(fleet, 5000);
    assert_int_equal(fleet_keyspace(fleet, "t", 1), STATUS_OK);
    fleet_run(fleet, 2000);
    shard = shard_map_find(catalog_shard_map(fleet_catalog(fleet, 1)), key_of(0, keys[0]))->id.v;
    fleet_stop(fleet, RECEIVER);
    fleet_run(fleet, 5000);
    for (uint32_t i = 0; i < PAIRS; i++) {
        assert_int_equal(fleet_put_pair(fleet, 1, key_of(2 * i, keys[0]),
                                        key_of(2 * i + 1, keys[1]),
                                        slice_make(value, sizeof(value))),
                         STATUS_OK);
    }
    fleet_run(fleet, 3000);
    fleet_start(fleet, RECEIVER);
}

static void on_upgraded(struct node_upgrade_call *call, enum status status, struct slice text) {
    (void)call, (void)text;
    assert_int_equal(status, STATUS_OK);
}

TEST(test_a_transfer_goes_on_compressed_after_an_upgrade) {
    mark_reset_all();
    start(CLUSTER_VERSION_SNAPSHOT_STREAMS - 1, BYTES_PER_S);
    for (uint32_t i = 0; frontiers_of(RECEIVER).snapshot_in_bytes < BYTES_PER_S; i++) {
        assert_in_range(i, 0, 100);
        fleet_run(fleet, 100);
    }
    assert_int_equal(mark_count("snapshot.expanded"), 0);
    struct node_upgrade_call call = {.done = on_upgraded};
    assert_int_equal(node_core_upgrade(fleet->nodes[1].core, &call), STATUS_OK);
    for (uint32_t i = 0; frontiers_of(RECEIVER).snapshot_in; i++) {
        assert_in_range(i, 0, 200);
        fleet_run(fleet, 100);
    }
    assert_true(mark_count("snapshot.expanded") > 0);
    assert_int_equal(mark_count("replica.snapshot.send_failed"), 0);
    assert_int_equal(mark_count("replica.snapshot.chunk_refused"), 0);
    assert_in_range(fleet->sent[PEER_SNAPSHOT], BYTES_PER_S, 2 * PAIRS * VALUE_SIZE * 3 / 4);
    fleet_run(fleet, 1000);
    assert_int_equal(frontiers_of(RECEIVER).health, RAFT_WHOLE);
    assert_int_equal(frontiers_of(RECEIVER).applied, frontiers_of(1).applied);
    fleet_destroy(fleet);
}

static uint64_t shown_percent;

static void on_status(struct node_status_call *call, const struct node_replica_status *items,
                      uint32_t count) {
    (void)call;
    for (uint32_t i = 0; i < count; i++) {
        const struct replica_frontiers *shown = &items[i].frontiers;
        if (items[i].node.v != RECEIVER || shown->snapshot_in_total == 0) { continue; }
        const uint64_t percent = 100 * shown->snapshot_in_bytes / shown->snapshot_in_total;
        assert_in_range(percent, shown_percent, 100);
        shown_percent = percent;
    }
}

TEST(test_the_status_of_a_compressed_transfer_rises_to_its_end) {
    static struct node_status_call call;
    start(CLUSTER_VERSION_SNAPSHOT_STREAMS, BYTES_PER_S / 10);
    uint32_t steps_midway = 0;
    for (uint32_t i = 0; frontiers_of(RECEIVER).applied < frontiers_of(1).applied; i++) {
        assert_in_range(i, 0, 2000);
        call = (struct node_status_call){{shard}, .done = on_status};
        assert_int_equal(node_core_shard_status(fleet->nodes[1].core, &call), STATUS_OK);
        fleet->nodes[1].touched = true;
        fleet_run(fleet, 100);
        steps_midway += shown_percent > 20 && shown_percent < 80;
    }
    assert_true(steps_midway > 0);
    assert_in_range(shown_percent, 80, 100);
    fleet_destroy(fleet);
}
