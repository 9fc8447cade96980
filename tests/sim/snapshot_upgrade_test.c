// SPDX-License-Identifier: Apache-2.0
// The cluster is upgraded in the middle of a snapshot, which goes on compressed.
#include "controlplane/catalog/catalog.h"
#include "dataplane/base/mark.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_table.h"
#include "tests/lib/test.h"
#include "tests/sim/fleet.h"

enum { RECEIVER = 3, PAIRS = 100, VALUE_SIZE = 2000, BYTES_PER_S = 40000 };

static struct fleet *fleet;
static uint64_t shard;

static void configure(struct node_core_config *config) {
    config->snapshot_chunk_size = 8 << 10;
    config->snapshot_bytes_per_s = BYTES_PER_S;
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

static void start(void) {
    static const uint8_t value[VALUE_SIZE];
    uint8_t keys[2][6];
    log_set_level(LOG_LEVEL_ERROR);
    fleet_version = CLUSTER_VERSION_SNAPSHOT_STREAMS - 1;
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
    start();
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
