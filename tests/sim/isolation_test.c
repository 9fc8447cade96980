// SPDX-License-Identifier: Apache-2.0
// A region restarts behind a partition (docs/internals/protocols/isolated-regions.md). It has no
// catalog replica and a minority of the clocks. Three of its nodes hold a home and an ordinary
// keyspace, and the fourth is only a gateway.
#include "controlplane/catalog/catalog_access.h"
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/catalog/catalog_orders.h"
#include "controlplane/catalog/catalog_range.h"
#include "controlplane/catalog/catalog_settings.h"
#include "controlplane/node/health/node_health.h"
#include "controlplane/node/node_core.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_range.h"
#include "tests/lib/test.h"
#include "tests/sim/fleet.h"
#include "txn/command/command_split.h"

#include <stddef.h>
#include <stdint.h>

#define HOME     shard_home_keyspace(1, 0)
#define LOW      SLICE_LITERAL("\x10\0\0\x10low")
#define MIDDLE   SLICE_LITERAL("\x10\0\0\x10middle")
#define HIGH     SLICE_LITERAL("\x10\0\0\x10\xf0")
#define ORDINARY SLICE_LITERAL("\0\0\0\2key")
#define HOUR_US  INT64_C(3600000000)
#define WEEK_US  (168 * HOUR_US)
#define AWAIT(condition)                                               \
    for (uint32_t waited = 0; !(condition); waited += FLEET_STEP_MS) { \
        assert_true(waited < 30 * SECOND);                             \
        fleet_run(fleet, FLEET_STEP_MS);                               \
    }
enum { FIRST = 6, GATEWAY = 9, LEFT = CATALOG_FIRST_DATA_SHARD, RIGHT, SECOND = 1000 };

static struct fleet *fleet;

static struct node_core *core(uint32_t node) {
    return fleet->nodes[node].core;
}

static void set(enum catalog_key key, uint64_t value) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_set_encode(&w, &(struct catalog_set){1, {{key, value}}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
}

static void create(const struct catalog_create_keyspace *command) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_create_keyspace_encode(&w, command);
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
}

static int setup(void **state) {
    (void)state;
    fleet = fleet_create(FIRST - 1);
    fleet->far_from = FIRST;
    set(CATALOG_KEY_BALANCE, 0);
    for (uint32_t node = FIRST; node < GATEWAY; node++) {
        assert_int_equal(fleet_join(fleet, 1), node);
    }
    create(&(struct catalog_create_keyspace){"carts", .shard_count = 2, .homes = "far"});
    create(&(struct catalog_create_keyspace){"plain", .shard_count = 1,
                                             .policy = {.voters = 3, .allowed = "far"}});
    assert_int_equal(fleet_join(fleet, 1), GATEWAY);
    fleet_run(fleet, 3 * SECOND);
    assert_int_equal(fleet_put(fleet, FIRST, ORDINARY, 1), STATUS_OK);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    fleet_destroy(fleet);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static void isolate(void) {
    for (uint32_t node = FIRST; node <= GATEWAY; node++) {
        assert_null(fleet_replica(fleet, node, SHARD_CATALOG.v));
        fleet->nodes[node].side = 1;
    }
}

static void heal(void) {
    for (uint32_t node = FIRST; node <= GATEWAY; node++) {
        fleet->nodes[node].side = 0;
    }
    fleet_run(fleet, 3 * SECOND);
    assert_true(node_core_clock_status(core(FIRST)).confirmed);
}

// The other region is down too, so that the time can be skipped.
static void outage(int64_t duration_us) {
    fleet_run(fleet, SECOND);
    for (uint32_t node = 1; node <= GATEWAY; node++) {
        if (core(node) != NULL) { fleet_stop(fleet, node); }
    }
    fleet_run(fleet, FLEET_STEP_MS);
    fleet->now_ns += (uint64_t)duration_us * 1000;
    for (uint32_t node = 1; node <= GATEWAY; node++) {
        fleet_start(fleet, node);
    }
    fleet_run(fleet, 5 * SECOND);
}

static uint32_t leader(void) {
    for (uint32_t node = FIRST; node < GATEWAY; node++) {
        const struct replica *replica = fleet_replica(fleet, node, LEFT);
        if (replica != NULL && replica_is_ready(replica)) { return node; }
    }
    return 0;
}

static struct hlc_ts latest(void) {
    return apply_latest(node_core_apply(core(leader())), (struct shard_id){LEFT});
}

static bool is_ready(uint32_t node) {
    struct node_ready ready = {0};
    node_ready_advance(&ready, core(node));
    return ready.step == NODE_READY;
}

static bool committed;

static void on_commit(struct router_call *call, const struct router_result *result) {
    (void)call;
    assert_int_equal(result->status, STATUS_OK);
    committed = true;
}

// Writes `id` to one key, or also to HIGH. The same id makes it a retry.
static void commit(uint32_t through, uint64_t id, struct slice key, bool crosses) {
    const struct slice value = slice_make(&id, sizeof(id));
    const struct command_mutation puts[] = {{.kind = COMMAND_PUT, .key = key, .value = value},
                                            {.kind = COMMAND_PUT, .key = HIGH, .value = value}};
    struct command_commit command = {.mutation_count = 1 + crosses, .mutations = puts};
    struct codec_writer w = fleet_writer(fleet);
    codec_store_u64(command.txn.v + sizeof(id), id);
    command_commit_encode(&w, &command);
    static struct router_call call;
    call = (struct router_call){COMMAND_COMMIT,
                                key,
                                crosses ? HIGH : key,
                                buf_slice(&fleet->payload),
                                .deadline_ns = fleet->now_ns + UINT64_C(3000000000),
                                .done = on_commit};
    committed = false;
    gateway_start(node_core_gateway(core(through)), &call);
    fleet->nodes[through].touched = true;
    AWAIT(committed)
}

static void expect_service(void) {
    for (uint32_t node = GATEWAY; node >= FIRST; node--) {
        const uint64_t id = ++fleet->txn_count;
        assert_int_equal(fleet_put(fleet, node, HIGH, 0), STATUS_OK);
        assert_int_equal(fleet_put(fleet, node, MIDDLE, id), STATUS_OK);
        commit(node, id, LOW, true);
        assert_int_equal(fleet_get(fleet, node == FIRST ? GATEWAY : node - 1, HIGH), id);
    }
}

static void split(struct shard_id right) {
    struct codec_writer w = fleet_writer(fleet);
    command_split_encode(&w, &(struct command_split){right, .key = MIDDLE});
    assert_int_equal(fleet_call(fleet, FIRST, COMMAND_SPLIT, MIDDLE), STATUS_OK);
}

static void plan_merge(void) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_plan_merge_encode(&w, (struct shard_id){RIGHT}, 1);
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
}

TEST(test_an_ordinary_keyspace_serves_after_a_short_outage) {
    isolate();
    outage(HOUR_US / 60);
    assert_int_equal(fleet_get(fleet, GATEWAY, ORDINARY), 1);
    assert_int_equal(fleet_put(fleet, GATEWAY, ORDINARY, 2), STATUS_OK);
    assert_false(node_core_was_confirmed(core(GATEWAY)));
}

TEST(test_only_homes_commit_after_a_long_outage) {
    isolate();
    outage(WEEK_US);
    expect_service();
    assert_true(is_ready(FIRST) && is_ready(GATEWAY));
    assert_int_not_equal(fleet_put(fleet, FIRST, ORDINARY, 2), STATUS_OK);
    assert_int_equal(fleet_get(fleet, FIRST, ORDINARY), 1);
    struct codec_writer w = fleet_writer(fleet);
    command_retain_encode(&w, &(struct command_retain){COMMAND_RETAIN_PIN, .id = 1,
                                                       .ttl_us = HOUR_US, .owner = "test"});
    assert_int_equal(fleet_call(fleet, FIRST, COMMAND_RETAIN, LOW), STATUS_OK);
    fleet->nodes[FIRST].side = 2;
    fleet_run(fleet, 3 * SECOND);
    assert_false(is_ready(FIRST));
    heal();
    expect_service();
    assert_int_equal(fleet_put(fleet, FIRST, ORDINARY, 3), STATUS_OK);
}

TEST(test_the_clocks_of_a_region_do_not_raise_its_time) {
    isolate();
    for (uint32_t node = FIRST; node <= GATEWAY; node++) {
        fleet->nodes[node].wall_offset_us = WEEK_US;
    }
    outage(HOUR_US);
    expect_service();
    assert_true(hlc_wall_us(latest()) < fleet_true_time_us(fleet));
    heal();
    assert_false(node_core_may_coordinate(core(FIRST), NULL));
}

TEST(test_nodes_that_lag_differently_work_together) {
    isolate();
    for (uint32_t node = GATEWAY; node > FIRST; node--) {
        fleet_stop(fleet, node);
        (void)fleet_get(fleet, FIRST, LOW);
        fleet_run(fleet, 25 * SECOND);
    }
    outage(WEEK_US);
    expect_service();
    fleet_stop(fleet, FIRST);
    fleet_run(fleet, 2 * SECOND);
    commit(GATEWAY, UINT32_MAX, LOW, true);
}

TEST(test_doubt_does_not_delay_a_failover) {
    isolate();
    outage(WEEK_US);
    fleet_run(fleet, 5 * SECOND);
    fleet_stop(fleet, leader());
    fleet_run(fleet, 3 * SECOND / 2);
    assert_int_not_equal(leader(), 0);
}

TEST(test_a_sound_clock_outside_the_home_does_not_pause_it) {
    isolate();
    outage(WEEK_US);
    assert_true(node_core_clock_trust(core(GATEWAY)));
    fleet_run(fleet, 10 * SECOND);
    expect_service();
    for (uint32_t i = 0; i < 200; i++) {
        const uint64_t begun_ns = fleet->now_ns;
        assert_int_equal(fleet_put(fleet, leader(), LOW, i), STATUS_OK);
        assert_in_range((fleet->now_ns - begun_ns) / 1000000, 0, 10 * FLEET_STEP_MS);
        fleet_run(fleet, 50);
    }
    assert_int_not_equal(fleet_put(fleet, GATEWAY, ORDINARY, 2), STATUS_OK);
}

static void expect_retries_to_change_nothing(void) {
    commit(GATEWAY, 1, MIDDLE, false);
    commit(GATEWAY, 2, MIDDLE, true);
    assert_int_equal(fleet_get(fleet, FIRST, MIDDLE), 3);
    assert_int_equal(fleet_get(fleet, FIRST, HIGH), 3);
}

TEST(test_a_retry_counts_once_after_time_jumps) {
    isolate();
    outage(WEEK_US);
    for (uint64_t id = 1; id <= 3; id++) {
        commit(FIRST, id, MIDDLE, id > 1);
    }
    heal();
    expect_retries_to_change_nothing();
    outage(0);
    expect_retries_to_change_nothing();
    plan_merge();
    AWAIT(catalog_absorbed_count(fleet_catalog(fleet, FIRST)) > 0)
    expect_retries_to_change_nothing();
    split(fleet_take_shard_id(fleet, 1));
    expect_retries_to_change_nothing();
}

TEST(test_history_lasts_one_retention_period) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_alter_keyspace_encode(
        &w, &(struct catalog_alter_keyspace){HOME, CATALOG_ALTER_RETENTION, .retention_ms = 10000});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    fleet_run(fleet, SECOND);
    isolate();
    outage(WEEK_US);
    for (uint32_t heals = 0; heals <= 1; heals++) {
        assert_int_equal(fleet_put(fleet, FIRST, LOW, 1), STATUS_OK);
        const struct command_snapshot past = {COMMAND_AT, .at = latest()};
        assert_int_equal(fleet_put(fleet, FIRST, LOW, 2), STATUS_OK);
        if (heals) { heal(); }
        fleet_run(fleet, 4 * SECOND);
        assert_int_equal(fleet_get_at(fleet, FIRST, LOW, past), 1);
        AWAIT(hlc_before(past.at, apply_gc(node_core_apply(core(FIRST)), (struct shard_id){LEFT})))
    }
}

TEST(test_an_unreported_split_survives_a_restart) {
    const struct shard_id right = fleet_take_shard_id(fleet, 1);
    isolate();
    split(right);
    outage(WEEK_US);
    assert_null(catalog_shard(fleet_catalog(fleet, FIRST), right));
    expect_service();
    heal();
    assert_non_null(catalog_shard(fleet_catalog(fleet, 1), right));
}

TEST(test_an_unreported_merge_survives_a_restart) {
    plan_merge();
    AWAIT(replica_is_ceded(fleet_replica(fleet, FIRST, RIGHT)))
    isolate();
    fleet_run(fleet, 2 * SECOND);
    outage(WEEK_US);
    assert_int_equal(catalog_absorbed_count(fleet_catalog(fleet, FIRST)), 0);
    expect_service();
    heal();
    assert_int_equal(catalog_absorbed_count(fleet_catalog(fleet, 1)), 1);
}

static bool region_is(enum catalog_node_state wanted) {
    for (struct node_id node = {FIRST}; node.v <= GATEWAY; node.v++) {
        if (catalog_node(fleet_catalog(fleet, 1), node)->state != wanted) { return false; }
    }
    return true;
}

static void expect_home_in_region(void) {
    const struct shard_descriptor *shard =
        catalog_shard(fleet_catalog(fleet, 1), (struct shard_id){LEFT});
    for (struct node_id node = {1}; node.v < FIRST; node.v++) {
        assert_false(shard_descriptor_has_node(shard, node));
        assert_null(shard_descriptor_target(shard, node));
    }
}

TEST(test_a_home_stays_in_a_region_that_counts_as_dead) {
    set(CATALOG_KEY_NODES_DEAD_AFTER_MS, 2000);
    set(CATALOG_KEY_NODES_DEAD_AFTER_MANY_MS, 2000);
    isolate();
    AWAIT(region_is(CATALOG_NODE_DEAD))
    outage(WEEK_US);
    fleet_run(fleet, 10 * SECOND);
    expect_service();
    expect_home_in_region();
    heal();
    AWAIT(region_is(CATALOG_NODE_LIVE))
    expect_service();
    // Now the home has a quorum, and only other regions have a node to repair it with.
    fleet_stop(fleet, FIRST);
    fleet_stop(fleet, GATEWAY);
    fleet_run(fleet, 20 * SECOND);
    expect_home_in_region();
}

TEST(test_a_damaged_copy_is_replaced) {
    fleet_stop(fleet, GATEWAY);
    fleet_damage_stored_catalog(fleet, GATEWAY);
    fleet_start(fleet, GATEWAY);
    assert_int_equal(catalog_version(fleet_catalog(fleet, GATEWAY)), 0);
    fleet_run(fleet, SECOND);
    fleet->nodes[GATEWAY].side = 1;
    outage(0);
    assert_non_null(catalog_keyspace_by_id(fleet_catalog(fleet, GATEWAY), HOME));
}

// Returns the catalog version of the change.
static uint64_t change_grant(enum catalog_access_step step) {
    const struct catalog_access_change change = {
        .step = step,
        .nonce = ++fleet->txn_count,
        .seen = catalog_version(fleet_catalog(fleet, 1)),
        .grant = {.user = "app", .role = CATALOG_ROLE_READER},
    };
    struct codec_writer w = fleet_writer(fleet);
    catalog_access_change_encode(&w, &change);
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    struct catalog_result result;
    struct catalog_receipt receipt;
    assert_int_equal(catalog_result_decode(buf_slice(&fleet->answer), &result), STATUS_OK);
    assert_int_equal(catalog_receipt_decode(result.detail, &receipt), STATUS_OK);
    return receipt.version;
}

static bool admits_app(uint32_t node) {
    return node_grants_are_trusted(node_core_grants(core(node))) &&
           catalog_grant_count(fleet_catalog(fleet, node)) > 0;
}

static bool has_confirmed(uint32_t node, uint64_t version) {
    return node_grants_confirmed_by(node_core_grants(core(1)), (struct node_id){node}, version);
}

static void restart_alone(uint32_t node) {
    fleet_stop(fleet, node);
    fleet->nodes[node].side = node;
    fleet_start(fleet, node);
    fleet_run(fleet, SECOND);
}

// Regression: a restarted node trusted no stored grant, so an isolated region refused its users.
TEST(test_a_confirmed_revocation_survives_a_power_cut) {
    const uint32_t nodes[] = {2, GATEWAY};
    assert_non_null(fleet_replica(fleet, nodes[0], SHARD_CATALOG.v));
    for (size_t i = 0; i < sizeof(nodes) / sizeof(nodes[0]); i++) {
        const uint32_t node = nodes[i];
        const uint64_t granted = change_grant(CATALOG_GRANT_ADD);
        AWAIT(node_grants_confirmed_by_all(node_core_grants(core(1)), granted))
        fleet->nodes[node].flushes = false;
        const uint64_t revoked = change_grant(CATALOG_GRANT_REMOVE);
        fleet_run(fleet, SECOND);
        assert_false(admits_app(node));
        assert_false(has_confirmed(node, revoked));
        assert_false(node_grants_confirmed_by_all(node_core_grants(core(1)), revoked));
        restart_alone(node);
        assert_true(admits_app(node));

        fleet->nodes[node].side = 0;
        fleet->nodes[node].flushes = true;
        AWAIT(has_confirmed(node, revoked))
        restart_alone(node);
        assert_true(node_grants_are_trusted(node_core_grants(core(node))));
        assert_false(admits_app(node));
        fleet->nodes[node].side = 0;
        fleet_run(fleet, 3 * SECOND);
    }
}

TEST(test_a_lagging_peer_brings_back_no_grant) {
    const uint64_t granted = change_grant(CATALOG_GRANT_ADD);
    AWAIT(node_grants_confirmed_by_all(node_core_grants(core(1)), granted))
    fleet->nodes[FIRST].side = 1;
    const uint64_t revoked = change_grant(CATALOG_GRANT_REMOVE);
    AWAIT(node_grants_confirmed_by_all(node_core_grants(core(1)), revoked))
    assert_false(has_confirmed(FIRST, revoked));
    fleet->nodes[GATEWAY].side = 1;
    fleet_stop(fleet, GATEWAY);
    fleet_run(fleet, SECOND);
    fleet_damage_stored_catalog(fleet, GATEWAY);
    fleet_start(fleet, GATEWAY);
    for (uint32_t loses_store = 0; loses_store <= 1; loses_store++) {
        if (loses_store) { fleet_replace_data(fleet, GATEWAY); }
        fleet_run(fleet, 4 * SECOND);
        assert_int_equal(catalog_grant_count(fleet_catalog(fleet, GATEWAY)), 1);
        assert_false(node_grants_are_known(node_core_grants(core(GATEWAY))));
    }
    heal();
    assert_true(node_grants_are_trusted(node_core_grants(core(GATEWAY))));
    assert_false(admits_app(GATEWAY));
}

static enum status missing_keyspace(uint32_t node) {
    struct err err = {0};
    return node_core_not_found(core(node), "keyspace", SLICE_LITERAL("new"), &err);
}

TEST(test_a_stale_catalog_denies_no_keyspace) {
    assert_int_equal(missing_keyspace(GATEWAY), STATUS_NOT_FOUND);
    fleet->nodes[GATEWAY].side = 1;
    fleet_run(fleet, 900);
    assert_int_equal(fleet_keyspace(fleet, "new", 1), STATUS_OK);
    fleet->nodes[GATEWAY].side = 0;
    do {
        assert_int_equal(missing_keyspace(GATEWAY), STATUS_UNAVAILABLE);
        fleet_run(fleet, FLEET_STEP_MS);
    } while (catalog_keyspace_by_name(fleet_catalog(fleet, GATEWAY), SLICE_LITERAL("new")) == NULL);
    AWAIT(missing_keyspace(GATEWAY) == STATUS_NOT_FOUND)
}

TEST(test_a_node_that_can_only_receive_denies_no_keyspace) {
    assert_int_equal(missing_keyspace(GATEWAY), STATUS_NOT_FOUND);
    for (uint32_t node = 1; node <= fleet->count; node++) {
        fleet->nodes[node].deaf_to = GATEWAY;
    }
    fleet_run(fleet, 2000);
    assert_int_equal(fleet_keyspace(fleet, "new", 1), STATUS_OK);
    fleet_run(fleet, 200);
    assert_null(catalog_keyspace_by_name(fleet_catalog(fleet, GATEWAY), SLICE_LITERAL("new")));
    assert_int_equal(missing_keyspace(GATEWAY), STATUS_UNAVAILABLE);
}

// Regression: it still heard a quorum, but a member learns of changes only from the leader.
TEST(test_a_member_without_its_leader_denies_no_keyspace) {
    const uint32_t member = 2;
    assert_true(replica_is_leader(fleet_replica(fleet, 1, SHARD_CATALOG.v)));
    assert_int_equal(missing_keyspace(member), STATUS_NOT_FOUND);
    fleet->nodes[1].deaf_to = member;
    fleet->nodes[member].deaf_to = 1;
    fleet_run(fleet, 800);
    assert_int_equal(fleet_keyspace(fleet, "new", 1), STATUS_OK);
    for (uint32_t ms = 0; ms < 2 * SECOND; ms += FLEET_STEP_MS) {
        assert_null(catalog_keyspace_by_name(fleet_catalog(fleet, member), SLICE_LITERAL("new")));
        assert_int_equal(missing_keyspace(member), STATUS_UNAVAILABLE);
        fleet_run(fleet, FLEET_STEP_MS);
    }
    fleet->nodes[1].deaf_to = fleet->nodes[member].deaf_to = 0;
    AWAIT(missing_keyspace(member) == STATUS_NOT_FOUND)
    assert_non_null(catalog_keyspace_by_name(fleet_catalog(fleet, member), SLICE_LITERAL("new")));
}

TEST(test_a_lagging_member_denies_no_keyspace) {
    const uint32_t member = 2;
    assert_int_equal(missing_keyspace(member), STATUS_NOT_FOUND);
    fleet->nodes[member].deaf_to_shard = SHARD_CATALOG.v;
    assert_int_equal(fleet_keyspace(fleet, "new", 1), STATUS_OK);
    fleet_run(fleet, 4 * SECOND);
    assert_null(catalog_keyspace_by_name(fleet_catalog(fleet, member), SLICE_LITERAL("new")));
    assert_int_equal(missing_keyspace(member), STATUS_UNAVAILABLE);
    fleet->nodes[member].deaf_to_shard = 0;
    AWAIT(missing_keyspace(member) == STATUS_NOT_FOUND)
    assert_non_null(catalog_keyspace_by_name(fleet_catalog(fleet, member), SLICE_LITERAL("new")));
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
