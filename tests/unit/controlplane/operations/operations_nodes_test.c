// SPDX-License-Identifier: Apache-2.0
// Nodes that fall silent, leave, are drained or fill up, and the catalogue's own group; with the
// default settings.
#include "controlplane/catalog/catalog_internal.h"
#include "tests/lib/test.h"
#include "tests/unit/controlplane/operations/operations_world.h"

#include <stdint.h>

static uint32_t group_size(const struct world *world) {
    return (uint32_t)__builtin_popcount(world_voters(world, SHARD_CATALOG.v));
}

static struct world *settled(const char *regions, uint32_t shards) {
    struct world *world = world_create(regions);
    world_set(world, CATALOG_KEY_BALANCE, 0);
    world_keyspace(world, shards, 3);
    world_run(world, 60);
    return world;
}

TEST(test_operations_replace_a_node_after_its_grace_only) {
    struct world *world = settled("aaaa", 12);
    const uint32_t held = world_holds(world, 4);
    world->nodes[4].down = true;
    world_run(world, 290);
    assert_int_equal(world_state_of(world, 4), CATALOG_NODE_SUSPECT);
    assert_true(
        world_says(world, OPERATIONS_NODE, 4,
                   "unreachable for 4 min 50 s; it will be declared dead after 5 min 00 s"));
    world->nodes[4].down = false;
    world_run(world, 2);
    assert_int_equal(world_state_of(world, 4), CATALOG_NODE_LIVE);
    world->nodes[4].down = true;
    world_run(world, 200);
    world->driver = 2;  // the next leader goes on with the same grace
    world_run(world, 95);
    assert_int_equal(world->moves, 0);
    world_run(world, 30);
    assert_int_equal(world_state_of(world, 4), CATALOG_NODE_DEAD);
    assert_int_equal(world_holds(world, 4), 0);
    assert_int_equal(world->moves, held);
    world_destroy(world);
}

TEST(test_operations_wait_for_a_region_that_is_away) {
    struct world *world = settled("aaabbbccc", 18);
    for (uint32_t id = 7; id <= 9; id++) {
        world->nodes[id].down = true;
    }
    world_run(world, 2400);
    assert_int_equal(world->moves, 0);
    world_run(world, 1300);
    assert_int_equal(world_holds(world, 8), 0);
    world_destroy(world);
}

TEST(test_operations_trust_the_other_voters_and_check_new_nodes) {
    struct world *world = settled("aaa", 3);
    world_join(world, "a");
    world->nodes[4].deaf_to = 1;
    world_run(world, 400);
    assert_int_equal(world_state_of(world, 4), CATALOG_NODE_LIVE);
    assert_true(world_says(world, OPERATIONS_NODE, 4, "has not reported its health"));
    world->nodes[4].deaf_to = 0;
    world->nodes[4].health.fault = OPERATIONS_FAULT_CLOCK;
    assert_int_equal(world_state(world, 3, CATALOG_NODE_LEAVING), STATUS_OK);
    world_run(world, 60);
    assert_true(
        world_says(world, OPERATIONS_NODE, 3, "node 4 is not eligible: its clock is out of sync"));
    assert_int_equal(world_holds(world, 4), 0);
    world->nodes[4].health.fault = OPERATIONS_HEALTHY;
    world_run(world, 20);
    assert_int_equal(world_state_of(world, 3), CATALOG_NODE_DECOMMISSIONED);
    world_destroy(world);
}

TEST(test_operations_skip_what_was_decided_on_an_older_state) {
    struct world *world = settled("aaaa", 1);
    const struct shard_descriptor *shard = catalog_shard_at(world->catalog, 1);
    static struct catalog_steer late;
    late = (struct catalog_steer){1, {{shard->map_version, {.shard = shard->id}}}};
    const struct catalog_place_shard order = {shard->id, 1, 1, {{{1}, SHARD_VOTER}}};
    assert_int_equal(kit_place(world->catalog, &order).status, STATUS_OK);
    const uint64_t version = catalog_version(world->catalog);
    assert_int_equal(world_steer(world, &late), STATUS_OK);
    assert_int_equal(catalog_version(world->catalog), version);
    const struct catalog_set_state dead = {
        .count = 1, .items = {{{2}, CATALOG_NODE_SUSPECT, CATALOG_NODE_DEAD, 0}}};
    assert_int_equal(world_order(world, &dead), STATUS_FAILED_PRECONDITION);
    world_destroy(world);
}

TEST(test_operations_choose_again_when_a_coming_node_dies) {
    struct world *world = settled("aaa", 1);
    world_join(world, "aa");
    world_run(world, 2);
    assert_int_equal(world_state(world, 3, CATALOG_NODE_LEAVING), STATUS_OK);
    world_run(world, 1);
    world->nodes[4].down = true;
    assert_non_null(
        shard_descriptor_target(catalog_shard_at(world->catalog, 1), (struct node_id){4}));
    world_run(world, 330);
    assert_int_equal(world_holds(world, 5), 1);
    assert_int_equal(world_state_of(world, 3), CATALOG_NODE_DECOMMISSIONED);
    world_destroy(world);
}

TEST(test_operations_decommission_gives_up_nothing_whole) {
    struct world *world = settled("aaa", 6);
    assert_int_equal(world_blockers(world, 3, CATALOG_NODE_LEAVING), 6);
    assert_int_equal(world_state(world, 3, CATALOG_NODE_LEAVING), STATUS_OK);
    world_run(world, 60);
    assert_int_equal(world_holds(world, 3), 6);
    assert_int_equal(group_size(world), 3);
    assert_true(world_says(world, OPERATIONS_NODE, 3, "take the place of node 3; add a node"));
    assert_int_equal(world_state(world, 3, CATALOG_NODE_DECOMMISSIONED),
                     STATUS_FAILED_PRECONDITION);
    struct catalog_register_node moved = kit_node(3, 3);
    assert_int_equal(kit_register(world->catalog, &moved).status, STATUS_OK);
    assert_int_equal(world_state(world, 2, CATALOG_NODE_LEAVING), STATUS_OK);
    assert_int_equal(world_state(world, 1, CATALOG_NODE_LEAVING), STATUS_FAILED_PRECONDITION);
    world_join(world, "aa");
    world->nodes[3].health.replicas = 1;  // which the catalogue does not show
    world_run(world, 60);
    assert_int_equal(world->moves, 12);
    assert_true(world_says(world, OPERATIONS_NODE, 3, "it still has 1 outdated replica;"));
    assert_int_equal(world_state_of(world, 3), CATALOG_NODE_LEAVING);
    world->nodes[3].health.replicas = 0;
    world_run(world, 3);
    assert_int_equal(world_state_of(world, 3), CATALOG_NODE_DECOMMISSIONED);
    assert_int_equal(world_state(world, 3, CATALOG_NODE_LIVE), STATUS_FAILED_PRECONDITION);
    assert_int_equal(kit_register(world->catalog, &moved).status, STATUS_FAILED_PRECONDITION);
    world_destroy(world);
}

TEST(test_operations_spare_and_empty_full_disks) {
    struct world *world = settled("aaa", 6);
    world_join(world, "aa");
    world->nodes[4].health.free_percent = 14;
    world->nodes[3].health.free_percent = 7;
    world_run(world, 30);
    assert_int_equal(world->moves, 0);
    world->nodes[3].health.free_percent = 6;
    world_run(world, 2);
    assert_true(world_says(world, OPERATIONS_SHARD, 21, "node 5 is receiving 2 replicas"));
    world_run(world, 30);
    assert_int_equal(world_holds(world, 3), 0);
    assert_int_equal(world_holds(world, 5), 6);
    world_destroy(world);
}

TEST(test_operations_group_grows_and_shrinks_by_order_only) {
    struct world *world = world_create("aa");
    world_run(world, 40);
    assert_int_equal(group_size(world), 1);
    assert_int_equal(catalog_shard_at(world->catalog, 0)->replica_count, 2);
    world_join(world, "aa");
    world_run(world, 25);
    assert_int_equal(group_size(world), 1);
    world_run(world, 15);
    assert_int_equal(group_size(world), 3);
    world_join(world, "aa");
    world_run(world, 40);
    assert_int_equal(world_voters(world, 1), 0x3e);
    world->nodes[2].down = true;
    world_run(world, 55);
    assert_int_equal(world_voters(world, 1), 0x3e);
    world_run(world, 15);
    assert_int_equal(world_voters(world, 1), 0x7a);
    world->nodes[3].down = true;
    world_run(world, 400);
    assert_int_equal(group_size(world), 5);
    assert_int_equal(world_state(world, 2, CATALOG_NODE_LEAVING), STATUS_OK);
    assert_int_equal(world_state(world, 3, CATALOG_NODE_LEAVING), STATUS_OK);
    world_run(world, 10);
    assert_int_equal(group_size(world), 3);
    assert_int_equal(world_state_of(world, 3), CATALOG_NODE_DECOMMISSIONED);
    world_destroy(world);
}

TEST(test_operations_drain_lasts_until_the_next_boot) {
    struct world *world = settled("aaa", 30);
    assert_int_equal(world_blockers(world, 2, CATALOG_NODE_DRAINED), 0);
    assert_int_equal(world_state(world, 2, CATALOG_NODE_DRAINED), STATUS_OK);
    world_run(world, 1);
    assert_int_equal(world_leads(world, 2), 0);
    assert_int_equal(world_leads(world, 3), 15);
    assert_int_not_equal(world_blockers(world, 3, CATALOG_NODE_DRAINED), 0);
    world->nodes[2].down = true;
    world_run(world, 1700);
    assert_int_equal(world_state_of(world, 2), CATALOG_NODE_DRAINED);
    world->nodes[2].down = false;
    world->nodes[2].health.boot++;
    world_run(world, 150);
    assert_int_equal(world_state_of(world, 2), CATALOG_NODE_LIVE);
    assert_in_range(world_leads(world, 2), 9, 11);
    world_destroy(world);
}

TEST(test_operations_unhealthy_nodes_lead_only_where_all_are) {
    struct world *world = settled("aaa", 9);
    for (uint32_t id = 1; id <= 3; id++) {
        world->nodes[id].health.fault = OPERATIONS_FAULT_LOOP;
    }
    world_run(world, 3);
    assert_int_equal(world->handovers, 0);
    assert_false(operations_avoids_leading(world->nodes[2].operations));
    world->nodes[3].health.fault = OPERATIONS_HEALTHY;
    operations_tolerate_fault(world->nodes[2].operations, true);
    world_run(world, 2);
    assert_int_equal(world_leads(world, 1), 0);
    assert_int_equal(world_leads(world, 2), 3);
    operations_tolerate_fault(world->nodes[2].operations, false);
    world_run(world, 2);
    assert_int_equal(world_leads(world, 3), 9);
    assert_true(world_says(world, OPERATIONS_NODE, 2, "event loop is overloaded"));
    world_destroy(world);
}

// Regression: full or slow voters counted as healthy, so a drain could stop all writes.
TEST(test_operations_drain_does_not_count_on_a_bad_disk) {
    struct world *world = settled("aaa", 3);
    world->nodes[3].health.fault = OPERATIONS_FAULT_DISK;
    world_run(world, 1);
    assert_int_equal(world_blockers(world, 2, CATALOG_NODE_DRAINED), 4);
    assert_int_equal(world_blockers(world, 3, CATALOG_NODE_DRAINED), 0);
    world->nodes[3].health.fault = OPERATIONS_FAULT_CLOCK;  // it stores entries
    world_run(world, 1);
    assert_int_equal(world_blockers(world, 2, CATALOG_NODE_DRAINED), 0);
    world_destroy(world);
}

TEST(test_operations_full_node_hands_over_even_to_slow_ones) {
    struct world *world = settled("aaa", 9);
    for (uint32_t id = 1; id <= 3; id++) {
        world->nodes[id].health.fault = OPERATIONS_FAULT_DISK;
    }
    world->nodes[1].health.free_percent = 0;
    world->nodes[2].health.free_percent = 0;
    operations_tolerate_fault(world->nodes[2].operations, true);
    world_run(world, 30);
    assert_int_equal(world_leads(world, 3), 9);
    assert_int_equal(world->handovers, 6);
    world_destroy(world);
}

TEST(test_operations_fewer_voters_drop_the_bad_disks) {
    struct world *world = settled("aaa", 3);
    world->nodes[1].health.fault = OPERATIONS_FAULT_DISK;
    world->nodes[3].health.fault = OPERATIONS_FAULT_DISK;
    assert_int_equal(world_alter(world, &(struct catalog_policy){.voters = 1}), STATUS_OK);
    world_run(world, 30);
    assert_int_equal(world_holds(world, 1) + world_holds(world, 3), 0);
    world_destroy(world);
}

// Regression: the shard waited forever for its target.
TEST(test_operations_cancel_a_move_to_a_removed_node) {
    struct world *world = world_create("aaa");
    world_keyspace(world, 1, 3);
    world_run(world, 60);
    world_join(world, "a");
    world->nodes[4].down = true;
    const struct shard_id shard = catalog_shard_at(world->catalog, 1)->id;
    const struct catalog_place_shard move = {
        shard, 1, 3, {{{1}, SHARD_VOTER}, {{2}, SHARD_VOTER}, {{4}, SHARD_VOTER}}};
    assert_int_equal(kit_place(world->catalog, &move).status, STATUS_OK);
    world_run(world, 5);
    const struct node_id target = {4};
    assert_non_null(shard_descriptor_target(catalog_shard(world->catalog, shard), target));

    // The catalog keeps the record of a target, so build the state that an older release stored.
    catalog__drop_node(world->catalog, target);
    world->catalog->removals.version = ++world->catalog->version;
    shard_map_note_version(world->catalog->map, world->catalog->version);
    assert_true(catalog_node_is_removed(world->catalog, target));
    world_run(world, 5);
    assert_int_equal(catalog_shard(world->catalog, shard)->target_count, 0);
    assert_int_equal(world_voters(world, shard.v), 0xe);
    world_destroy(world);
}
