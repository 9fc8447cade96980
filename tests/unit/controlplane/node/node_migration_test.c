// SPDX-License-Identifier: Apache-2.0
// Nodes whose cluster version is too old raise it, and only then open their shards.
#include "controlplane/node/node_core.h"
#include "tests/lib/test.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/sim/fleet.h"

#include <stdio.h>

enum { FIRST_VERSION = 1, SETTLE_MS = 5000, SHARD = CATALOG_FIRST_DATA_SHARD };
#define KEY SLICE_LITERAL("\0\0\0\1a")

static void as_migrated(struct node_core_config *config) {
    config->founded_version = config->cluster_version = FIRST_VERSION;
    config->needed_version = CLUSTER_VERSION_MIN;
}

// Also makes the versions durable, as the process does.
static void run(struct fleet *fleet, uint32_t ms) {
    for (uint32_t elapsed_ms = 0; elapsed_ms < ms; elapsed_ms += FLEET_STEP_MS) {
        fleet_run(fleet, FLEET_STEP_MS);
        for (struct fleet_node *it = &fleet->nodes[1]; it <= &fleet->nodes[fleet->count]; it++) {
            struct node_versions wanted;
            if (it->core == NULL || !node_core_versions_wanted(it->core, &wanted)) { continue; }
            node_core_versions_kept(it->core, wanted);
            it->touched = true;
        }
    }
}

static void wipe(struct engine **engine) {
    engine_close(*engine);
    *engine = sim_engine_create(&(struct sim_engine_options){0});
}

static void register_node(struct fleet *fleet, uint32_t id) {
    struct catalog_register_node command = {
        .node = {.id = {id}, .incarnation = id, .state = CATALOG_NODE_LIVE}};
    (void)snprintf(command.node.peer_address, sizeof(command.node.peer_address), "n%u:1", id);
    (void)snprintf(command.node.rpc_address, sizeof(command.node.rpc_address), "n%u:2", id);
    struct codec_writer w = fleet_writer(fleet);
    catalog_register_node_encode(&w, &command);
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
}

// Three founders at the first version, with one keyspace. Node 3 is down, so they cannot migrate.
static int setup(void **state) {
    struct fleet *fleet = fleet_create(3);
    fleet->configure = as_migrated;
    for (uint32_t id = 1; id <= 3; id++) {
        fleet_stop(fleet, id);
        wipe(&fleet->nodes[id].log_engine);
        wipe(&fleet->nodes[id].data_engine);
    }
    run(fleet, FLEET_STEP_MS);  // drops the messages in flight
    fleet->sent[PEER_BEAT] = 0;
    fleet_start(fleet, 1);
    fleet_start(fleet, 2);
    run(fleet, SETTLE_MS);
    assert_int_equal(catalog_node_count(fleet_catalog(fleet, 1)), 0);
    for (uint32_t id = 1; id <= 3; id++) {
        register_node(fleet, id);
    }
    assert_int_equal(fleet_keyspace(fleet, "some", 1), STATUS_OK);
    run(fleet, SETTLE_MS);
    *state = fleet;
    return 0;
}

static int teardown(void **state) {
    fleet_destroy(*state);
    return 0;
}

static void expect_running(struct fleet *fleet, uint32_t id, uint32_t version) {
    const struct node_core *core = fleet->nodes[id].core;
    struct node_id missing[CATALOG_RAISE_NODES_MAX];
    assert_false(node_core_is_migrating(core));
    assert_int_equal(node_core_cluster_version(core), version);
    assert_int_equal(node_core_migration_waits_for(core, missing), 0);
    assert_true(node_core_is_registered(core));
    assert_non_null(fleet_replica(fleet, id, SHARD));
}

static enum status upgrade_status;

static void on_upgraded(struct node_upgrade_call *call, enum status status, struct slice text) {
    (void)call;
    (void)text;
    upgrade_status = status;
}

static enum status upgrade_without_node_3(struct fleet *fleet) {
    struct node_upgrade_call call = {(const uint32_t[]){3}, 1, .done = on_upgraded};
    upgrade_status = STATUS_UNAVAILABLE;
    assert_int_equal(node_core_upgrade(fleet->nodes[1].core, &call), STATUS_OK);
    run(fleet, SETTLE_MS);
    return upgrade_status;
}

TEST_FIXTURE(setup, teardown);

TEST(test_shards_stay_closed_while_a_node_is_missing) {
    struct fleet *fleet = *state;
    for (uint32_t ms = 0; ms < SETTLE_MS; ms += FLEET_STEP_MS) {
        run(fleet, FLEET_STEP_MS);
        for (uint32_t id = 1; id <= 2; id++) {
            struct node_core *core = fleet->nodes[id].core;
            struct node_id missing[CATALOG_RAISE_NODES_MAX];
            assert_true(node_core_is_migrating(core));
            assert_false(node_core_is_registered(core));
            assert_int_equal(replica_table_count(node_core_table(core)), 1);
            assert_int_equal(node_core_migration_waits_for(core, missing), 1);
            assert_int_equal(missing[0].v, 3);
        }
    }
    assert_int_equal(catalog_cluster_version(fleet_catalog(fleet, 1)), FIRST_VERSION);
    assert_int_equal(fleet->sent[PEER_BEAT], 0);
}

TEST(test_the_last_node_completes_the_migration) {
    struct fleet *fleet = *state;
    fleet_start(fleet, 3);
    run(fleet, SETTLE_MS);
    for (uint32_t id = 1; id <= 3; id++) {
        expect_running(fleet, id, CLUSTER_VERSION_MIN);
    }
    assert_int_equal(fleet_put(fleet, 3, KEY, 7), STATUS_OK);
    assert_int_equal(fleet_get(fleet, 1, KEY), 7);
}

TEST(test_an_operator_leaves_out_a_node_that_returns_later) {
    struct fleet *fleet = *state;
    assert_int_equal(upgrade_without_node_3(fleet), STATUS_OK);
    expect_running(fleet, 2, CLUSTER_VERSION_MIN);
    assert_int_equal(upgrade_without_node_3(fleet), STATUS_OK);
    expect_running(fleet, 2, CLUSTER_VERSION_MAX);
    fleet_start(fleet, 3);
    assert_true(node_core_is_migrating(fleet->nodes[3].core));
    run(fleet, SETTLE_MS);
    expect_running(fleet, 3, CLUSTER_VERSION_MAX);
}

TEST(test_a_node_without_a_catalog_replica_learns_the_version) {
    struct fleet *fleet = *state;
    fleet_start(fleet, 3);
    run(fleet, SETTLE_MS);
    const uint32_t id = fleet_join(fleet, 1);
    assert_true(node_core_is_migrating(fleet->nodes[id].core));
    run(fleet, SETTLE_MS);
    assert_null(fleet_replica(fleet, id, SHARD_CATALOG.v));
    assert_int_equal(node_core_cluster_version(fleet->nodes[id].core), CLUSTER_VERSION_MIN);
}

static struct log_bounds bounds_on(struct fleet *fleet, uint32_t id) {
    const struct log_store *log = raftlog_store(fleet->nodes[id].log);
    struct log_bounds bounds;
    assert_int_equal(log->bounds(log->ctx, (struct shard_id){SHARD}, &bounds), STATUS_OK);
    return bounds;
}

// Node 3 restarts at the first version, and fleet_run alone never makes the new one durable.
TEST(test_a_stored_shard_ignores_its_leader_until_the_version_is_durable) {
    struct fleet *fleet = *state;
    fleet_start(fleet, 3);
    run(fleet, SETTLE_MS);
    assert_int_equal(fleet_put(fleet, 1, KEY, 7), STATUS_OK);
    run(fleet, SETTLE_MS);
    fleet_stop(fleet, 3);
    fleet_start(fleet, 3);
    const struct log_bounds before = bounds_on(fleet, 3);
    assert_true(before.last_index > 0);
    fleet_run(fleet, SETTLE_MS);
    assert_int_equal(fleet_put(fleet, 1, KEY, 8), STATUS_OK);
    fleet_run(fleet, SETTLE_MS);
    const struct log_bounds after = bounds_on(fleet, 3);
    assert_true(node_core_is_migrating(fleet->nodes[3].core));
    assert_null(fleet_replica(fleet, 3, SHARD));
    assert_int_equal(after.last_index, before.last_index);
    assert_int_equal(after.trim_index, before.trim_index);
    assert_int_equal(after.hard_state.term, before.hard_state.term);
    run(fleet, SETTLE_MS);
    expect_running(fleet, 3, CLUSTER_VERSION_MIN);
    assert_true(replica_is_caught_up(fleet_replica(fleet, 3, SHARD)));
    assert_true(bounds_on(fleet, 3).last_index > before.last_index);
}
