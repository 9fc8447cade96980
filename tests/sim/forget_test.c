// SPDX-License-Identifier: Apache-2.0
// The records of a cross-shard transaction expire without its gateway, by the watermark.
#include "controlplane/catalog/catalog.h"
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/node/node_core.h"
#include "dataplane/obs/log.h"
#include "tests/lib/test.h"
#include "tests/sim/fleet.h"
#include "txn/apply/apply_sweep.h"

#include <stdint.h>

#define KEY(name) SLICE_LITERAL("\0\0\0\1" name)
enum {
    NODES = 3,
    GATEWAY = 3,
    KEPT_MS = 10000,
    PATIENCE_MS = 4 * KEPT_MS,
    PASS_DISTANCE_MS = 61000
};

static const struct txn_id txn = {{0xAB}};
static struct fleet *fleet;

static struct shard_id shard_of(struct slice key) {
    return shard_map_find(catalog_shard_map(fleet_catalog(fleet, 1)), key)->id;
}

static uint32_t count_records(struct slice key) {
    uint32_t count = 0;
    for (uint32_t node = 1; node <= NODES; node++) {
        struct apply *apply = node_core_apply(fleet->nodes[node].core);
        count += apply_txn_state(apply, shard_of(key), txn) == COMMAND_TXN_COMMITTED;
    }
    return count;
}

static void on_commit(struct router_call *call, const struct router_result *result) {
    (void)call;
    assert_int_equal(result->status, STATUS_OK);
}

static void shorten_lifetime(void) {
    for (uint32_t node = 1; node <= NODES; node++) {
        apply_set_kept(node_core_apply(fleet->nodes[node].core), KEPT_MS * UINT64_C(1000));
    }
}

static void commit_and_crash(struct slice low, struct slice high) {
    shorten_lifetime();
    const struct command_mutation puts[] = {{COMMAND_PUT, .key = low}, {COMMAND_PUT, .key = high}};
    struct codec_writer w = fleet_writer(fleet);
    command_commit_encode(
        &w, &(struct command_commit){.txn = txn, .mutation_count = 2, .mutations = puts});
    struct router_call call = {COMMAND_COMMIT,
                               low,
                               high,
                               buf_slice(&fleet->payload),
                               .deadline_ns = fleet->now_ns + 1000000000,
                               .done = on_commit};
    gateway_start(node_core_gateway(fleet->nodes[GATEWAY].core), &call);
    fleet->nodes[GATEWAY].touched = true;
    while (count_records(low) + count_records(high) < 2 * NODES) {
        fleet_run(fleet, FLEET_STEP_MS);
    }
    fleet_stop(fleet, GATEWAY);
    fleet_start(fleet, GATEWAY);
    shorten_lifetime();
    fleet_run(fleet, 3000);
}

static int setup(void **state) {
    (void)state;
    const struct slice splits[] = {SLICE_LITERAL("m"), SLICE_LITERAL("q"), SLICE_LITERAL("w")};
    fleet = fleet_create(NODES);
    struct codec_writer w = fleet_writer(fleet);
    catalog_create_keyspace_encode(&w, &(struct catalog_create_keyspace){"t", .shard_count = 4,
                                                                         .split_count = 3,
                                                                         .splits = splits});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    fleet_run(fleet, 4000);
    commit_and_crash(KEY("a"), KEY("n"));
    return 0;
}

static int teardown(void **state) {
    (void)state;
    fleet_destroy(fleet);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static void collect_garbage_for(uint32_t ms) {
    for (uint32_t at = 0; at < ms; at += 1000) {
        fleet_run(fleet, 1000);
        for (uint32_t node = 1; node <= NODES; node++) {
            struct apply *apply = node_core_apply(fleet->nodes[node].core);
            for (struct apply_sweep *sweep; (sweep = apply_sweep_begin(apply)) != NULL;) {
                while (!apply_sweep_is_over(sweep)) {
                    (void)apply_sweep_step(sweep);
                }
                apply_sweep_end(apply, sweep);
            }
            fleet->nodes[node].touched = true;
        }
    }
}

// Regression: nobody sent FORGET again, so the records stayed forever.
TEST(test_records_expire_without_their_gateway) {
    assert_int_equal(count_records(KEY("a")), NODES);
    collect_garbage_for(PATIENCE_MS);
    assert_int_equal(count_records(KEY("a")), 0);
    assert_int_equal(count_records(KEY("n")), 0);
}

static void on_split(struct node_split_call *call, enum status st,
                     const struct command_split *answer, struct slice text) {
    (void)call;
    (void)answer;
    (void)text;
    assert_int_equal(st, STATUS_OK);
}

// Regression: such a record also kept the space that a split had closed, and while a shard lists a
// closed space, none of its later records is dropped.
TEST(test_records_expire_after_a_split) {
    static struct node_split_call split;
    split = (struct node_split_call){KEY("f"), .deadline_ns = fleet->now_ns + 3000000000,
                                     .done = on_split};
    node_core_split(fleet->nodes[1].core, &split);
    fleet->nodes[1].touched = true;
    fleet_run(fleet, 3000);
    assert_false(shard_id_equal(shard_of(KEY("a")), shard_of(KEY("g"))));
    assert_int_equal(count_records(KEY("a")), NODES);
    collect_garbage_for(PASS_DISTANCE_MS);
    assert_int_equal(fleet_put(fleet, 1, KEY("a"), 1), STATUS_OK);  // passes follow the log's time
    collect_garbage_for(KEPT_MS);
    assert_int_equal(count_records(KEY("a")), 0);
    assert_int_equal(count_records(KEY("g")), 0);
}

// Regression: the merge joined two commits with one id in a record that never expired.
TEST(test_a_reused_id_expires_after_a_merge) {
    commit_and_crash(KEY("r"), KEY("x"));
    struct codec_writer w = fleet_writer(fleet);
    catalog_plan_merge_encode(&w, shard_of(KEY("r")), 1);
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    fleet_run(fleet, 5000);
    assert_true(shard_id_equal(shard_of(KEY("n")), shard_of(KEY("r"))));
    assert_int_equal(count_records(KEY("n")), NODES);
    for (uint32_t pass = 0; pass < 3; pass++) {
        collect_garbage_for(PASS_DISTANCE_MS);
        assert_int_equal(fleet_put(fleet, 1, KEY("n"), 1), STATUS_OK);
    }
    assert_int_equal(count_records(KEY("x")), 0);
    assert_int_equal(count_records(KEY("n")), 0);
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
