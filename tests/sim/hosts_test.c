// SPDX-License-Identifier: Apache-2.0
// Several node cores per host: rebalancing keeps every quorum off one host, so any host can fail.
#include "controlplane/catalog/catalog.h"
#include "dataplane/obs/log.h"
#include "tests/lib/test.h"
#include "tests/sim/fleet.h"

#include <stdint.h>

enum { HOSTS = 3, NODES = 6, SHARDS = 8 };

static uint32_t host_of(uint32_t node) {
    return (node - 1) % HOSTS + 1;
}

// Returns how many voters of keyspaces are on the nodes that joined.
static uint32_t check_voters(const struct catalog *catalog) {
    uint32_t moved = 0;
    for (uint32_t i = 0; i < catalog_shard_count(catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(catalog, i);
        uint32_t held[HOSTS + 1] = {0};
        uint32_t voters = 0;
        for (uint32_t k = 0; k < shard->replica_count; k++) {
            const uint32_t node = shard->replicas[k].node.v;
            if (shard->replicas[k].role != SHARD_VOTER) { continue; }
            voters++;
            held[host_of(node)]++;
            moved += node > HOSTS && !shard_id_equal(shard->id, SHARD_CATALOG);
        }
        for (uint32_t host = 1; host <= HOSTS; host++) {
            assert_true(2 * held[host] < voters);
        }
    }
    return moved;
}

TEST(test_any_host_can_fail_after_rebalancing) {
    struct fleet *fleet = fleet_create(HOSTS);
    assert_int_equal(fleet_keyspace(fleet, "t", SHARDS), STATUS_OK);
    for (uint32_t node = HOSTS + 1; node <= NODES; node++) {
        fleet->hosts[node] = host_of(node);
        assert_int_equal(fleet_join(fleet, 1), node);
    }
    uint32_t moved = 0;
    for (uint32_t second = 0; second < 200; second++) {
        fleet_run(fleet, 1000);
        moved = check_voters(fleet_catalog(fleet, 1));
    }
    assert_true(moved >= SHARDS);
    for (uint32_t host = 1; host <= HOSTS; host++) {
        fleet_stop(fleet, host);
        fleet_stop(fleet, host + HOSTS);
        fleet_run(fleet, 10000);
        for (uint32_t shard = 0; shard < SHARDS; shard++) {
            const uint8_t key[] = {0, 0, 0, 1, (uint8_t)(shard * 256 / SHARDS), 1};
            assert_int_equal(fleet_put(fleet, host % HOSTS + 1, slice_make(key, sizeof(key)), host),
                             STATUS_OK);
        }
        fleet_start(fleet, host);
        fleet_start(fleet, host + HOSTS);
        fleet_run(fleet, 10000);
    }
    fleet_destroy(fleet);
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
