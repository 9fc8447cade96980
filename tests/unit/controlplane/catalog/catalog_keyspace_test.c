// SPDX-License-Identifier: Apache-2.0
// Where the shards of a new keyspace go, given a policy or unfit nodes.
#include "controlplane/catalog/catalog_orders.h"
#include "dataplane/base/cluster_version.h"
#include "tests/lib/test.h"
#include "tests/unit/controlplane/catalog/catalog_kit.h"

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

enum { NODES = 5, SHARDS = 10 };

// Node 1 is in region "a", node 2 in "b", and so on.
static struct catalog *cluster_at(uint32_t version) {
    struct catalog *catalog = kit_cluster(0);
    for (uint32_t id = 1; id <= NODES; id++) {
        struct catalog_register_node command = kit_node(0, 100 + id);
        (void)snprintf(command.node.region, sizeof(command.node.region), "%c", 'a' + id - 1);
        assert_int_equal(kit_register(catalog, &command).id, id);
    }
    assert_int_equal(kit_raise(catalog, version, NODES).status, STATUS_OK);
    return catalog;
}

// Creates the keyspace. The masks have one hex digit per node, with node 1 on the left.
static void assert_placed(const struct catalog_create_keyspace *command, uint32_t holders,
                          uint32_t leaders) {
    struct catalog *catalog = cluster_at(CLUSTER_VERSION_MIN);
    assert_int_equal(kit_create(catalog, command).status, STATUS_OK);
    uint32_t holding = 0;
    uint32_t leading = 0;
    for (uint32_t i = 0; i < SHARDS; i++) {
        const struct shard_descriptor *shard =
            catalog_shard_at(catalog, catalog_shard_count(catalog) - 1 - i);
        leading |= 0x100000U >> 4 * shard->leader.v;
        for (uint32_t k = 0; k < shard->replica_count; k++) {
            holding |= 0x100000U >> 4 * shard->replicas[k].node.v;
        }
    }
    assert_int_equal(holding, holders);
    assert_int_equal(leading, leaders);
    const struct catalog_keyspace *keyspace = catalog_keyspace_by_id(catalog, 1);
    assert_int_equal(keyspace->ttl_ms, command->ttl_ms);
    assert_int_equal(keyspace->policy.voters, command->policy.voters);
    assert_string_equal(keyspace->policy.allowed, command->policy.allowed);
    catalog_destroy(catalog);
}

TEST(test_new_shards_meet_their_policy) {
    struct catalog_create_keyspace command = {
        "t", .shard_count = SHARDS, .policy = {.voters = 3, .allowed = "b,d,e", .leaders = "e,b"}};
    assert_placed(&command, 0x01011, 0x00001);
    command.ttl_ms = 1000;
    command.policy = (struct catalog_policy){.voters = 5, .allowed = "c,nowhere"};
    assert_placed(&command, 0x00100, 0x00100);
}

TEST(test_unfit_nodes_are_the_last_resort) {
    struct catalog_create_keyspace command = {"t", .shard_count = SHARDS, .unfit_count = 2,
                                              .unfit = {{1}, {4}}};
    assert_placed(&command, 0x01101, 0x01101);
    command.policy = (struct catalog_policy){.voters = 3, .allowed = "a,b,c", .leaders = "a,c"};
    assert_placed(&command, 0x11100, 0x00100);
}

// Regression: two lost nodes became the majority, so the shard could neither serve nor be repaired
// (v12-swaps seed 921637).
TEST(test_leaving_nodes_give_a_new_shard_its_quorum) {
    static const struct {
        uint32_t version;
        uint32_t unfit_count;
        uint32_t leaving_voters;
    } cases[] = {{12, 2, 1}, {12, 1, 0}, {11, 2, 0}};
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct catalog *catalog = cluster_at(cases[i].version);
        struct buf order;
        buf_init(&order, 256);
        struct codec_writer w = codec_rewrite(&order);
        catalog_set_state_encode(&w,
                                 &(struct catalog_set_state){
                                     .count = 2,
                                     .items = {{{1}, CATALOG_NODE_LIVE, CATALOG_NODE_LEAVING, 0},
                                               {{3}, CATALOG_NODE_LIVE, CATALOG_NODE_LEAVING, 0}}});
        assert_int_equal(kit_apply(catalog, buf_slice(&order)).status, STATUS_OK);
        const struct catalog_create_keyspace command = {
            "t", .shard_count = 1, .unfit_count = cases[i].unfit_count, .unfit = {{2}, {4}}};
        assert_int_equal(kit_create(catalog, &command).status, STATUS_OK);
        const struct shard_descriptor *shard =
            catalog_shard_at(catalog, catalog_shard_count(catalog) - 1);
        assert_int_equal(shard->replica_count, 3);
        assert_true(shard_descriptor_has_node(shard, (struct node_id){5}));
        assert_int_equal(shard_descriptor_has_node(shard, (struct node_id){1}) +
                             shard_descriptor_has_node(shard, (struct node_id){3}),
                         cases[i].leaving_voters);
        buf_deinit(&order);
        catalog_destroy(catalog);
    }
}

TEST(test_a_refused_creation_changes_nothing) {
    static const struct {
        uint32_t version;
        struct catalog_create_keyspace command;
    } cases[] = {
        {10, {"t", 0, 1, .policy = {.voters = 3}}},
        {10, {"t", 0, 1, .unfit_count = 1, .unfit = {{1}}}},
        {11, {"t", 0, 1, .policy = {.voters = 3, .allowed = "nowhere"}}},
        {11, {"t", 3, 1, .policy = {.voters = 3, .allowed = "a,b"}}},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct catalog *catalog = cluster_at(cases[i].version);
        const uint64_t before = catalog_version(catalog);
        assert_int_equal(kit_create(catalog, &cases[i].command).status, STATUS_FAILED_PRECONDITION);
        assert_int_equal(catalog_version(catalog), before);
        catalog_destroy(catalog);
    }
}
