// SPDX-License-Identifier: Apache-2.0
// A cluster whose catalog is below CLUSTER_VERSION_MIN migrates, under crashes and partitions.
//
// No program writes the old formats any more, so the nodes first act as if the cluster were at that
// version. That fills the shards while the catalog stays old. Then all nodes stop, and restart with
// the versions that `lightconed migrate` leaves. tests/upgrade covers really old data.
#include "dataplane/base/checksum.h"
#include "dataplane/base/prng.h"
#include "dataplane/obs/log.h"
#include "tests/lib/test.h"
#include "tests/sim/fleet.h"

#define LOW      SLICE_LITERAL("\0\0\0\1a")
#define HIGH     SLICE_LITERAL("\0\0\0\1\xf0")
#define OTHER    SLICE_LITERAL("\0\0\0\1b")
#define OK(call) assert_int_equal(call, STATUS_OK)
#define AWAIT(condition)                                               \
    for (uint32_t waited = 0; !(condition); waited += FLEET_STEP_MS) { \
        assert_true(waited < 30 * SECOND);                             \
        run(FLEET_STEP_MS);                                            \
    }
enum { LEFT = CATALOG_FIRST_DATA_SHARD, RIGHT, FOUNDERS = 3, NODES = 4, SECOND = 1000, SEEDS = 40 };

static struct fleet *fleet;
static uint64_t stopped_digests[NODES + 1];

static bool is_up(uint32_t node) {
    return fleet->nodes[node].core != NULL;
}

static bool is_migrating(uint32_t node) {
    return fleet->nodes[node].versions.known < CLUSTER_VERSION_MIN;
}

static bool all_have_migrated(void) {
    for (uint32_t node = 1; node <= NODES; node++) {
        if (is_up(node) && is_migrating(node)) { return false; }
    }
    return true;
}

static uint64_t digest_from(struct engine *engine, enum engine_family family, struct slice start) {
    uint64_t digest = 0;
    struct engine_cursor *cursor = engine_cursor_create(engine, family);
    engine_cursor_seek(cursor, start);
    for (; engine_cursor_valid(cursor); engine_cursor_next(cursor)) {
        const struct slice key = engine_cursor_key(cursor);
        if (family == ENGINE_LOG && codec_load_u64(key.data) > RIGHT) { break; }
        digest = hash64(engine_cursor_value(cursor), hash64(key, digest));
    }
    engine_cursor_destroy(cursor);
    return digest;
}

// Covers the logs, votes and rows of the data shards.
static uint64_t digest_shards(uint32_t node) {
    const uint8_t left[8] = {[7] = LEFT};
    return digest_from(fleet->nodes[node].log_engine, ENGINE_LOG, slice_make(left, sizeof(left))) ^
           digest_from(fleet->nodes[node].data_engine, ENGINE_VERSION, LOW);
}

// A migrating node must leave its shards alone at every step.
static void run(uint32_t ms) {
    for (uint32_t passed = 0; passed < ms; passed += FLEET_STEP_MS) {
        fleet_run(fleet, FLEET_STEP_MS);
        for (uint32_t node = 1; node <= NODES; node++) {
            if (!is_up(node) || !is_migrating(node)) { continue; }
            assert_true(node_core_is_migrating(fleet->nodes[node].core));
            assert_null(fleet_replica(fleet, node, LEFT));
            assert_null(fleet_replica(fleet, node, RIGHT));
            assert_int_equal(digest_shards(node), stopped_digests[node]);
        }
    }
}

static int teardown(void **state) {
    (void)state;
    if (fleet != NULL) { fleet_destroy(fleet); }
    fleet = NULL;
    return 0;
}

TEST_FIXTURE(NULL, teardown);

// Node 4 has no replica of the catalog.
static void create_old_cluster(uint32_t version) {
    (void)teardown(NULL);
    fleet_version = version;
    fleet = fleet_create(FOUNDERS);
    for (uint32_t node = 1; node <= FOUNDERS; node++) {
        fleet_stop(fleet, node);
        fleet->nodes[node].versions =
            (struct node_versions){CLUSTER_VERSION_MIN, CLUSTER_VERSION_MIN};
        fleet_start(fleet, node);
    }
    fleet_run(fleet, 3 * SECOND);
    assert_int_equal(fleet_join(fleet, 1), NODES);
    OK(fleet_keyspace(fleet, "some", 2));
    fleet_run(fleet, 3 * SECOND);
    const uint64_t value = 1;
    OK(fleet_put_pair(fleet, 1, LOW, HIGH, slice_make(&value, sizeof(value))));
    assert_int_equal(catalog_cluster_version(fleet_catalog(fleet, 1)), version);
}

static void stop_and_migrate_directories(void) {
    for (uint32_t node = 1; node <= NODES; node++) {
        if (is_up(node)) { fleet_stop(fleet, node); }
        fleet->nodes[node].versions =
            (struct node_versions){.needed = CLUSTER_VERSION_MIN, .known = fleet_version};
        stopped_digests[node] = digest_shards(node);
    }
}

static void start_all_but(uint32_t absent) {
    for (uint32_t node = 1; node <= NODES; node++) {
        if (node != absent && !is_up(node)) { fleet_start(fleet, node); }
    }
}

static bool replicas_have_caught_up(void) {
    for (uint64_t shard = LEFT; shard <= RIGHT; shard++) {
        const struct shard_descriptor *listed =
            catalog_shard(fleet_catalog(fleet, 1), (struct shard_id){shard});
        uint64_t applied = 0;
        for (uint32_t node = 1; node <= NODES; node++) {
            if (!is_up(node) || !shard_descriptor_has_node(listed, (struct node_id){node})) {
                continue;
            }
            const struct replica *replica = fleet_replica(fleet, node, shard);
            if (replica == NULL) { return false; }
            struct replica_frontiers at;
            replica_frontiers(replica, &at);
            if (applied != 0 && at.applied != applied) { return false; }
            applied = at.applied;
        }
    }
    return true;
}

// Returns the value that both keys have.
static uint64_t expect_service(void) {
    AWAIT(all_have_migrated())
    AWAIT(fleet_get(fleet, 1, LOW) != UINT64_MAX && fleet_get(fleet, 1, HIGH) != UINT64_MAX)
    const uint64_t value = fleet_get(fleet, 1, LOW);
    for (uint32_t node = 1; node <= NODES; node++) {
        if (!is_up(node)) { continue; }
        assert_int_equal(node_core_cluster_version(fleet->nodes[node].core), CLUSTER_VERSION_MIN);
        AWAIT(node_core_is_registered(fleet->nodes[node].core))
        assert_int_equal(fleet_get(fleet, node, HIGH), value);
        OK(fleet_put_pair(fleet, node, LOW, HIGH, slice_make(&value, sizeof(value))));
    }
    AWAIT(replicas_have_caught_up())
    return value;
}

// --- Random faults ---

static enum status commit_status;

static void on_commit(struct router_call *call, const struct router_result *result) {
    (void)call;
    commit_status = result->status;
}

// Writes 2 to both shards.
static void start_commit(void) {
    static const uint64_t value = 2;
    static struct router_call call;
    const struct command_mutation puts[] = {
        {COMMAND_PUT, .key = LOW, .value = slice_make(&value, sizeof(value))},
        {COMMAND_PUT, .key = HIGH, .value = slice_make(&value, sizeof(value))}};
    struct codec_writer w = fleet_writer(fleet);
    command_commit_encode(
        &w, &(struct command_commit){.txn = {{0xAB}}, .mutation_count = 2, .mutations = puts});
    call = (struct router_call){COMMAND_COMMIT,
                                LOW,
                                HIGH,
                                buf_slice(&fleet->payload),
                                .deadline_ns = fleet->now_ns + 3000000000,
                                .done = on_commit};
    commit_status = STATUS_UNKNOWN_OUTCOME;
    gateway_start(node_core_gateway(fleet->nodes[NODES].core), &call);
    fleet->nodes[NODES].touched = true;
}

static void inject_fault(struct prng *prng) {
    const uint32_t node = (uint32_t)prng_between(prng, 1, NODES);
    struct fleet_node *at = &fleet->nodes[node];
    switch (prng_below(prng, 6)) {
    case 0:
        at->side = (uint32_t)prng_below(prng, 2);
        break;
    case 1:
        at->deaf_to = (uint32_t)prng_below(prng, NODES + 1);
        break;
    case 2:
        at->holds_versions = !at->holds_versions;
        break;
    default:
        if (is_up(node)) { fleet_stop(fleet, node); }
        if (prng_chance(prng, 3, 4)) { fleet_start(fleet, node); }
    }
}

static void heal(void) {
    for (uint32_t node = 1; node <= NODES; node++) {
        fleet->nodes[node].side = fleet->nodes[node].deaf_to = 0;
        fleet->nodes[node].holds_versions = false;
    }
    start_all_but(0);
}

static bool catalog_has_leader(void) {
    for (uint32_t node = 1; node <= FOUNDERS; node++) {
        const struct replica *replica = fleet_replica(fleet, node, SHARD_CATALOG.v);
        if (replica != NULL && replica_is_leader(replica)) { return true; }
    }
    return false;
}

// The cluster stops during a cross-shard commit, with one node behind the others. Faults begin at
// once, or with the catalog's first leader, whose first entries include the new version.
TEST(test_a_migration_survives_crashes_and_partitions) {
    const uint32_t versions[] = {10, 11, 12};
    uint32_t committed = 0;
    for (uint32_t seed = 0; seed < SEEDS; seed++) {
        struct prng prng;
        prng_init(&prng, seed);
        create_old_cluster(versions[seed % 3]);
        fleet->nodes[prng_between(&prng, 1, FOUNDERS)].side = (uint32_t)prng_below(&prng, 2);
        start_commit();
        fleet_run(fleet, seed % 8 * FLEET_STEP_MS);
        stop_and_migrate_directories();
        heal();
        if (prng_chance(&prng, 2, 3)) { AWAIT(catalog_has_leader()) }
        for (uint32_t i = 0; i < 40; i++) {
            inject_fault(&prng);
            run((uint32_t)prng_below(&prng, UINT64_C(10) << prng_below(&prng, 8)));
        }
        heal();
        const uint64_t value = expect_service();
        assert_in_range(value, commit_status == STATUS_OK ? 2 : 1, 2);
        committed += value == 2;
    }
    assert_in_range(committed, 1, SEEDS - 1);
}

// --- Absent nodes ---

static void on_upgraded(struct node_upgrade_call *call, enum status status, struct slice text) {
    (void)call;
    (void)text;
    OK(status);
}

static void expect_wait_for(uint32_t absent) {
    run(20 * SECOND);
    for (uint32_t node = 1; node <= NODES; node++) {
        if (node == absent) { continue; }
        struct node_id missing[CATALOG_RAISE_NODES_MAX];
        assert_int_equal(catalog_cluster_version(fleet_catalog(fleet, node)), fleet_version);
        assert_int_equal(node_core_migration_waits_for(fleet->nodes[node].core, missing), 1);
        assert_int_equal(missing[0].v, absent);
    }
}

TEST(test_a_migration_waits_for_every_node) {
    for (uint32_t late = FOUNDERS; late <= NODES; late++) {
        create_old_cluster(12);
        stop_and_migrate_directories();
        start_all_but(late);
        expect_wait_for(late);
        fleet_start(fleet, late);
        assert_int_equal(expect_service(), 1);
    }
}

TEST(test_a_node_that_was_left_out_migrates_when_it_returns) {
    for (uint32_t lost = FOUNDERS; lost <= NODES; lost++) {
        create_old_cluster(12);
        stop_and_migrate_directories();
        start_all_but(lost);
        expect_wait_for(lost);
        struct node_upgrade_call call = {.without = &lost, .without_count = 1, .done = on_upgraded};
        OK(node_core_upgrade(fleet->nodes[2].core, &call));
        assert_int_equal(expect_service(), 1);
        OK(fleet_put(fleet, 1, OTHER, 7));
        fleet->nodes[lost].holds_versions = true;
        fleet_start(fleet, lost);
        run(5 * SECOND);
        assert_int_equal(catalog_cluster_version(fleet_catalog(fleet, lost)), CLUSTER_VERSION_MIN);
        fleet->nodes[lost].holds_versions = false;
        assert_int_equal(expect_service(), 1);
        assert_int_equal(fleet_get(fleet, lost, OTHER), 7);
    }
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
