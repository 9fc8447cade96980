// SPDX-License-Identifier: Apache-2.0
// The flush that a storage quota requests, on three nodes in virtual time.
#include "controlplane/catalog/catalog_orders.h"
#include "controlplane/node/node_limits.h"
#include "tests/lib/test.h"
#include "tests/sim/fleet.h"

#include <stdint.h>

enum { QUOTA = 1 << 20, SETTLE_MS = 15000 };

// Writes two thirds of the quota, and waits for the heartbeats.
static enum status fill(struct fleet *fleet, struct slice key) {
    static const uint8_t value[QUOTA * 2 / 3];
    const struct command_mutation put = {COMMAND_PUT, key,
                                         .value = slice_make(value, sizeof(value))};
    struct command_commit commit = {.mutation_count = 1, .mutations = &put};
    struct codec_writer w = fleet_writer(fleet);
    codec_store_u64(commit.txn.v, ++fleet->txn_count);
    command_commit_encode(&w, &commit);
    const enum status st = fleet_call(fleet, 1, COMMAND_COMMIT, key);
    fleet_run(fleet, SETTLE_MS);
    return st;
}

TEST(test_a_follower_flushes_once_when_the_quota_is_exceeded) {
    struct fleet *fleet = fleet_create(3);
    fleet_run(fleet, SETTLE_MS);
    assert_int_equal(fleet_keyspace(fleet, "some", 1), STATUS_OK);
    const struct catalog_alter_keyspace alter = {1, CATALOG_ALTER_MAX_SIZE,
                                                 .options.max_size = QUOTA};
    struct codec_writer w = fleet_writer(fleet);
    catalog_alter_keyspace_encode(&w, &alter);
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    fleet_run(fleet, SETTLE_MS);
    const bool first_leads = replica_is_leader(fleet_replica(fleet, 1, CATALOG_FIRST_DATA_SHARD));
    struct fleet_node *follower = &fleet->nodes[first_leads ? 2 : 1];
    follower->flushes = false;
    assert_int_equal(fill(fleet, SLICE_LITERAL("\0\0\0\1a")), STATUS_OK);
    assert_false(node_core_flush_wanted(follower->core));
    assert_int_equal(fill(fleet, SLICE_LITERAL("\0\0\0\1b")), STATUS_OK);
    assert_true(node_quota_used(follower->core, 1) > QUOTA);
    assert_true(node_core_flush_wanted(follower->core));
    follower->flushes = true;
    fleet_run(fleet, SETTLE_MS);
    follower->flushes = false;
    assert_int_equal(fill(fleet, SLICE_LITERAL("\0\0\0\1c")), STATUS_NO_SPACE);
    assert_false(node_core_flush_wanted(follower->core));
    fleet_destroy(fleet);
}
