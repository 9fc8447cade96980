// SPDX-License-Identifier: Apache-2.0
// When a new home opens. Node 1 has the catalog, and node 2 + n has home n. Pages hold one key, so
// a home that opens too early lacks the last write.
#include "controlplane/catalog/catalog_homes.h"
#include "controlplane/catalog/catalog_settings.h"
#include "controlplane/node/homes/node_homes.h"
#include "controlplane/node/node_core.h"
#include "dataplane/obs/log.h"
#include "tests/lib/test.h"
#include "tests/sim/fleet.h"
#include "txn/homes/homes_internal.h"

#include <stdint.h>

enum { A, B, C, HOMES, WRITES = 100, SETTLE_MS = 4000, PATIENCE_MS = 20000 };
enum { KEY_SIZE = SHARD_KEYSPACE_PREFIX_SIZE + 1 };

static struct fleet *fleet;
static uint32_t first_home;
static uint32_t cut[HOMES];  // by source: a bit for each home that it cannot replicate to

static uint32_t node_of(uint32_t home) {
    return 2 + home;
}

static bool drops(enum peer_message_type type, struct slice body) {
    struct homes_message message;
    if (type != PEER_HOMES) { return false; }
    assert_int_equal(homes_message_decode(body, &message), STATUS_OK);
    return (cut[shard_home_number(message.source)] >> shard_home_number(message.target) & 1) != 0;
}

static int create(void **state) {
    (void)state;
    fleet = fleet_create(1);
    fleet->region_size = 1;
    fleet->home_limits = (struct homes_limits){.page_keys = 1, .join_keys = 8, .window = 1};
    fleet->drops = drops;
    for (uint32_t home = 0; home < HOMES; home++) {
        cut[home] = 0;
        assert_int_equal(fleet_join(fleet, 1), node_of(home));
    }
    fleet_run(fleet, SETTLE_MS);
    struct codec_writer w = fleet_writer(fleet);
    catalog_create_keyspace_encode(
        &w, &(struct catalog_create_keyspace){"carts", .shard_count = 1, .homes = "r0,r1"});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    fleet_run(fleet, SETTLE_MS);
    first_home = catalog_homes_named(fleet_catalog(fleet, 1), SLICE_LITERAL("carts")).keyspaces[A];
    return 0;
}

static int destroy(void **state) {
    (void)state;
    fleet_destroy(fleet);
    return 0;
}

TEST_FIXTURE(create, destroy);

static void set_homes(struct catalog_set_homes command) {
    command.keyspace = first_home;
    command.version = catalog_siblings_version(fleet_catalog(fleet, 1), first_home);
    struct codec_writer w = fleet_writer(fleet);
    catalog_set_homes_encode(&w, &command);
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
}

static struct slice key_of(uint32_t home, uint32_t number, uint8_t out[KEY_SIZE]) {
    shard_keyspace_prefix(first_home + home, out);
    out[SHARD_KEYSPACE_PREFIX_SIZE] = (uint8_t)number;
    return slice_make(out, KEY_SIZE);
}

static void fill(uint32_t home) {
    uint8_t key[KEY_SIZE];
    for (uint32_t i = 1; i <= WRITES; i++) {
        assert_int_equal(fleet_put(fleet, node_of(home), key_of(home, i, key), i), STATUS_OK);
    }
}

static void assert_complete(uint32_t home) {
    uint8_t key[KEY_SIZE];
    assert_int_equal(fleet_get(fleet, node_of(home), key_of(home, WRITES, key)), WRITES);
}

static bool opens(uint32_t home) {
    for (uint32_t ms = 0; ms < PATIENCE_MS; ms += FLEET_STEP_MS) {
        const struct catalog *catalog = fleet_catalog(fleet, 1);
        if (!catalog_home_is_initializing(catalog_keyspace_by_id(catalog, first_home + home))) {
            return true;
        }
        fleet_run(fleet, FLEET_STEP_MS);
    }
    return false;
}

// Half of the clocks drift, so no majority corrects them. Nodes would ignore a single large step.
static void skew_sources(int64_t seconds) {
    enum { STEPS = 1000 };
    for (uint32_t i = 0; i < STEPS; i++) {
        fleet->nodes[node_of(A)].wall_offset_us += seconds * 1000000 / STEPS;
        fleet->nodes[node_of(B)].wall_offset_us += seconds * 1000000 / STEPS;
        fleet_run(fleet, 100);
    }
}

// Regression: the new home took its own time plus 500 ms as the goal, and opened almost empty.
TEST(test_a_new_home_waits_for_sources_whose_clocks_are_ahead) {
    skew_sources(30);
    fill(B);
    set_homes((struct catalog_set_homes){.regions = "r0,r1,r2"});
    assert_true(opens(C));
    assert_complete(C);
}

TEST(test_a_new_home_does_not_wait_for_clocks_that_are_behind) {
    skew_sources(-30);
    fill(B);
    set_homes((struct catalog_set_homes){.regions = "r0,r1,r2"});
    assert_true(opens(C));
    assert_complete(C);
}

// Regression: C had passed its goal for A before A got the commits of B. It opened without them as
// soon as B was drained into A.
TEST(test_a_new_home_waits_for_the_commits_of_a_drained_home) {
    uint8_t key[KEY_SIZE];
    cut[B] = 1 << A | 1 << C;
    assert_int_equal(fleet_put(fleet, node_of(B), key_of(B, WRITES, key), WRITES), STATUS_OK);
    set_homes((struct catalog_set_homes){.regions = "r0,r1,r2"});
    fleet_run(fleet, 2500);
    cut[A] = cut[B] = 1 << C;
    fleet_run(fleet, 1500);
    assert_complete(A);
    set_homes((struct catalog_set_homes){.regions = "r0,r2", .heirs = {[B] = first_home + A}});
    assert_false(opens(C));
    cut[A] = 0;
    assert_true(opens(C));
    assert_complete(C);
}

static uint32_t silent_source(void) {
    return node_home_silent_source(fleet->nodes[node_of(C)].core, first_home + C);
}

static void add_home_that_waits_for(uint32_t source) {
    set_homes((struct catalog_set_homes){.regions = "r0,r1,r2"});
    fleet_run(fleet, 2000);
    assert_int_equal(silent_source(), 0);
    assert_false(opens(C));
    assert_int_equal(silent_source(), first_home + source);
    assert_complete(C);
}

static void assert_opens(void) {
    assert_true(opens(C));
    assert_complete(C);
    fleet_run(fleet, SETTLE_MS);
    assert_int_equal(silent_source(), 0);
}

// Regression: the source kept streaming but refused the read for its goal, and nothing said so.
TEST(test_a_new_home_names_a_quarantined_source) {
    struct fleet_node *source = &fleet->nodes[node_of(B)];
    fill(B);
    source->wall_offset_us = 5000000;
    fleet_run(fleet, SETTLE_MS);
    assert_false(node_core_may_coordinate(source->core, NULL));
    add_home_that_waits_for(B);
    source->wall_offset_us = 0;
    assert_opens();
}

static void set_detours(bool on) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_set_encode(&w, &(struct catalog_set){1, {{CATALOG_KEY_DETOURS, on}}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
}

// Regression: the source's commits arrived through a third home, but its goal did not.
TEST(test_a_new_home_names_a_source_that_needs_a_detour) {
    fill(B);
    set_detours(false);
    fleet->nodes[node_of(B)].broken_links = 1U << node_of(C);
    fleet->nodes[node_of(C)].broken_links = 1U << node_of(B);
    add_home_that_waits_for(B);
    set_detours(true);
    assert_opens();
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
