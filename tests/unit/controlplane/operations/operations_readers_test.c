// SPDX-License-Identifier: Apache-2.0
// Read replicas by policy.
#include "controlplane/operations/operations_explain.h"
#include "tests/lib/test.h"
#include "tests/unit/controlplane/operations/operations_world.h"

#include <stdint.h>
#include <string.h>

#define NODE(id) (1U << (id))
enum { FIRST = CATALOG_FIRST_DATA_SHARD };

static struct world *world;

static int teardown(void **state) {
    (void)state;
    world_destroy(world);
    return 0;
}

TEST_FIXTURE(NULL, teardown);

static enum status alter(struct catalog_policy policy) {
    const uint16_t sets = CATALOG_POLICY_VOTERS | CATALOG_POLICY_SURVIVE | CATALOG_POLICY_ALLOWED |
                          CATALOG_POLICY_READERS | CATALOG_POLICY_READ_AGE;
    struct buf bytes;
    buf_init(&bytes, 4096);
    struct codec_writer w = codec_rewrite(&bytes);
    catalog_alter_keyspace_encode(&w, &(struct catalog_alter_keyspace){1, sets, .policy = policy});
    const enum status st = kit_apply(world->catalog, buf_slice(&bytes)).status;
    buf_deinit(&bytes);
    return st;
}

static void follow(struct catalog_policy policy) {
    assert_int_equal(alter(policy), STATUS_OK);
    world_run(world, 60);
}

// The voters begin on nodes 1 to 3, in region a.
static void create(const char *later, uint32_t shards, struct catalog_policy policy) {
    world = world_create("aaa");
    world_set(world, CATALOG_KEY_NODES_DEAD_AFTER_MS, 10000);
    world_set(world, CATALOG_KEY_PLACEMENT_REST_MS, 20000);
    world_set(world, CATALOG_KEY_MERGES, 0);
    world_keyspace(world, shards, 3);
    world_join(world, later);
    follow(policy);
}

static const struct shard_descriptor *first(void) {
    return catalog_shard(world->catalog, (struct shard_id){FIRST});
}

static uint32_t learners(void) {
    uint32_t set = 0;
    for (uint32_t i = 0; i < first()->replica_count; i++) {
        if (first()->replicas[i].role == SHARD_LEARNER) {
            set |= NODE(first()->replicas[i].node.v);
        }
    }
    return set;
}

static void place(uint32_t voters, uint32_t others) {
    struct catalog_place_shard order = {.shard = {FIRST}, .config_epoch = first()->config_epoch};
    for (uint32_t node = 1; node <= WORLD_NODES_MAX; node++) {
        if (((voters | others) & NODE(node)) == 0) { continue; }
        order.targets[order.target_count++] =
            (struct shard_target){{node}, (voters & NODE(node)) != 0 ? SHARD_VOTER : SHARD_LEARNER};
    }
    assert_int_equal(kit_place(world->catalog, &order).status, STATUS_OK);
    world_run(world, 60);
}

static struct operations_audit audit(void) {
    struct operations_audit found = {0};
    operations_audit(world->nodes[1].operations, 0, catalog_shard_count(world->catalog), &found);
    return found;
}

static bool says(const char *words) {
    return world_says(world, OPERATIONS_SHARD, FIRST, words);
}

TEST(test_only_regions_without_a_voter_get_a_learner) {
    create("bbcd", 1, (struct catalog_policy){.allowed = "a", .readers = "a,b,c"});
    assert_int_equal(world_voters(world, FIRST), 0xe);
    assert_int_equal(learners(), NODE(4) | NODE(6));
    assert_true(says("read region a has a voter"));
    assert_true(says("read region c has a learner on node 6"));
    assert_false(world_says(world, OPERATIONS_KEYSPACE, 1, "shard"));
    assert_int_equal(audit().regions.count + audit().readers.count, 0);
}

TEST(test_a_lost_read_replica_is_replaced_in_its_region) {
    create("bbbc", 1, (struct catalog_policy){.allowed = "a", .readers = "b"});
    world->nodes[4].down = true;
    world_run(world, 60);
    assert_int_equal(learners(), NODE(5));
    assert_int_equal(world_state(world, 5, CATALOG_NODE_LEAVING), STATUS_OK);
    world_run(world, 60);
    assert_int_equal(learners(), NODE(6));
    assert_int_equal(world_state_of(world, 5), CATALOG_NODE_DECOMMISSIONED);
    world->nodes[6].health.free_percent = 1;
    world_run(world, 60);
    assert_int_equal(learners(), 0);
    assert_true(says("read region b has no replica; node 4 is not eligible: it is unreachable"));
    assert_int_equal(audit().readers.count, 1);
    world->nodes[4].down = false;
    world_run(world, 60);
    assert_int_equal(learners(), NODE(4));
}

TEST(test_roles_change_without_a_copy) {
    create("bbcc", 1, (struct catalog_policy){.allowed = "a", .readers = "b,c"});
    const uint32_t before = learners();
    follow((struct catalog_policy){.survive = CATALOG_SURVIVE_REGION, .readers = "b,c"});
    assert_int_equal(learners(), 0);
    assert_int_equal(world_voters(world, FIRST) & before, before);
    follow((struct catalog_policy){.allowed = "a", .readers = "b,c"});
    assert_int_equal(learners(), before);
}

TEST(test_removing_a_read_region_spares_manual_learners) {
    create("bc", 1, (struct catalog_policy){.survive = CATALOG_SURVIVE_NODE, .readers = "b"});
    place(0xe, NODE(4) | NODE(5));
    follow((struct catalog_policy){.survive = CATALOG_SURVIVE_NODE});
    assert_int_equal(learners(), NODE(5));
    place(0xe, NODE(4) | NODE(5));
    assert_int_equal(learners(), NODE(4) | NODE(5));
}

TEST(test_voters_move_before_a_read_replica_is_added) {
    create("ab", 1, (struct catalog_policy){.allowed = "a"});
    assert_int_equal(world_state(world, 3, CATALOG_NODE_LEAVING), STATUS_OK);
    assert_int_equal(alter((struct catalog_policy){.allowed = "a", .readers = "b"}), STATUS_OK);
    world_run(world, 1);
    assert_int_equal(first()->target_count, 3);
    world_run(world, 30);
    assert_int_equal(learners(), NODE(5));
}

TEST(test_read_replicas_are_rebalanced_within_their_region) {
    create("b", 12, (struct catalog_policy){.survive = CATALOG_SURVIVE_NODE, .readers = "b"});
    assert_int_equal(world_holds(world, 4), 12);
    world_join(world, "b");
    world_run(world, 1000);
    assert_in_range(world_holds(world, 5), 5, 7);
    assert_int_equal(world_holds(world, 4) + world_holds(world, 5), 12);
    assert_int_equal(world_holds(world, 1) + world_holds(world, 2) + world_holds(world, 3), 36);
    const uint32_t moves = world->moves;
    world_run(world, 300);
    assert_int_equal(world->moves, moves);
}

TEST(test_what_cannot_be_placed_is_explained) {
    create("bcdefgh", 1, (struct catalog_policy){.allowed = "a", .readers = "x,b"});
    assert_int_equal(learners(), NODE(4));
    assert_true(says("no node is in region \"x\""));
    follow((struct catalog_policy){.allowed = "a", .readers = "b,c,d,e,f,g,h"});
    assert_true(says("read region h has no replica; a shard can have at most 9"));
}

TEST(test_read_fields_are_validated) {
    world = world_create("a");
    world_keyspace(world, 1, 1);
    assert_int_equal(alter((struct catalog_policy){.readers = "b,b"}), STATUS_INVALID_ARGUMENT);
    assert_int_equal(alter((struct catalog_policy){.max_read_age_ms = 999}),
                     STATUS_INVALID_ARGUMENT);
    follow((struct catalog_policy){.readers = "b", .max_read_age_ms = 1000});
    assert_int_equal(world_alter(world, &(struct catalog_policy){.voters = 1}), STATUS_OK);
    world_run(world, 1);
    assert_string_equal(catalog_keyspace_by_id(world->copy, 1)->policy.readers, "b");
    assert_int_equal(catalog_keyspace_by_id(world->copy, 1)->policy.max_read_age_ms, 1000);
}
