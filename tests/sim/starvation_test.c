// SPDX-License-Identifier: Apache-2.0
// A writer against overlapping cross-shard transactions that share their locks
// (docs/internals/protocols/commit-queue.md). Each key is on its own shard.
#include "controlplane/catalog/catalog.h"
#include "dataplane/obs/log.h"
#include "tests/lib/test.h"
#include "tests/sim/fleet.h"
#include "txn/command/command_merge.h"

#include <stdint.h>
#include <string.h>

#define KEY(name)  SLICE_LITERAL("\0\0\0\1" name)
#define TIMEOUT_NS UINT64_C(10000000000)
enum { NODES = 3, SHARERS = 12, WARMUP_STEPS = 50 };

struct client {
    struct router_call call;  // first
    struct buf payload;
    bool is_running;
    enum status status;
};

static struct fleet *fleet;
static struct client sharers[SHARERS];
static struct client writer;
static uint32_t steps;
static bool is_bounded;  // the sharers' counter must not be negative

static int setup(void **state) {
    (void)state;
    const struct slice splits[] = {SLICE_LITERAL("b"), SLICE_LITERAL("c")};
    fleet = fleet_create(NODES);
    struct codec_writer w = fleet_writer(fleet);
    catalog_create_keyspace_encode(&w, &(struct catalog_create_keyspace){"t", .shard_count = 3,
                                                                         .split_count = 2,
                                                                         .splits = splits});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    fleet_run(fleet, 4000);
    memset(sharers, 0, sizeof(sharers));
    is_bounded = false;
    return 0;
}

static int teardown(void **state) {
    (void)state;
    fleet_destroy(fleet);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static void on_done(struct router_call *call, const struct router_result *result) {
    struct client *self = (struct client *)call;
    self->is_running = false;
    self->status = result->status;
    buf_deinit(&self->payload);
}

static void start(struct client *self, uint32_t node, struct command_commit commit) {
    codec_store_u64(commit.txn.v, ++fleet->txn_count);
    buf_init(&self->payload, COMMAND_PAYLOAD_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&self->payload);
    command_commit_encode(&w, &commit);
    self->call = (struct router_call){COMMAND_COMMIT, .payload = buf_slice(&self->payload),
                                      .deadline_ns = fleet->now_ns + TIMEOUT_NS, .done = on_done};
    assert_int_equal(command_commit_span(self->call.payload, &self->call.key, &self->call.key_high),
                     STATUS_OK);
    self->is_running = fleet->nodes[node].touched = true;
    gateway_start(node_core_gateway(fleet->nodes[node].core), &self->call);
}

// Takes a read lock on "a", and a merge lock on `counter`.
static void start_sharer(struct client *self, uint32_t node, struct slice counter) {
    struct codec_writer w = fleet_writer(fleet);
    command_merge_encode(
        &w, &(struct command_merge){COMMAND_MERGE_COUNTER, .has_min = is_bounded, .amount = 1});
    const struct command_mutation add = {COMMAND_MERGE, counter,
                                         .value = buf_slice(&fleet->payload)};
    const struct command_condition always = {COMMAND_TIMESTAMP_AT_MOST, KEY("a"), .ts = HLC_MAX};
    start(self, node,
          (struct command_commit){
              .condition_count = 1, .conditions = &always, .mutation_count = 1, .mutations = &add});
}

// Returns false if the sharer whose turn it is has not finished yet.
static bool step(void) {
    struct client *sharer = &sharers[++steps % SHARERS];
    const bool is_idle = !sharer->is_running;
    if (is_idle) {
        assert_true(sharer->status == STATUS_OK ||
                    (is_bounded && sharer->status == STATUS_CONDITION_FAILED));
        start_sharer(sharer, 1 + steps % NODES, KEY("b"));
    }
    fleet_run(fleet, FLEET_STEP_MS);
    return is_idle;
}

static void start_writer(uint32_t node, const struct command_mutation *writes, uint32_t count) {
    for (uint32_t i = 0; i < WARMUP_STEPS; i++) {
        (void)step();
    }
    start(&writer, node, (struct command_commit){.mutation_count = count, .mutations = writes});
}

static void write_through(uint32_t node, const struct command_mutation *writes, uint32_t count) {
    start_writer(node, writes, count);
    while (writer.is_running) {
        (void)step();
    }
    assert_int_equal(writer.status, STATUS_OK);
}

// The leader's own request keeps waiting, while those of other gateways return and are retried.
static void write_through_each_node(const struct command_mutation *writes, uint32_t count) {
    for (uint32_t node = 1; node <= NODES; node++) {
        write_through(node, writes, count);
    }
}

TEST(test_read_locks_do_not_starve_a_put) {
    write_through_each_node(&(struct command_mutation){COMMAND_PUT, .key = KEY("a")}, 1);
}

TEST(test_merge_locks_do_not_starve_a_range_deletion) {
    write_through_each_node(
        &(struct command_mutation){COMMAND_DELETE_RANGE, KEY("b"), .value = KEY("bz")}, 1);
}

TEST(test_shared_locks_do_not_starve_a_cross_shard_commit) {
    const struct command_mutation writes[] = {{COMMAND_PUT, .key = KEY("a")},
                                              {COMMAND_DELETE, .key = KEY("b")}};
    write_through_each_node(writes, 2);
}

// The withdrawal would break the bound of any prepared deposit, so it waits for all of them.
static void withdraw_through_each_node(uint32_t write_count) {
    struct buf merge;
    buf_init(&merge, COMMAND_ADDITION_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&merge);
    command_merge_encode(&w, &(struct command_merge){COMMAND_MERGE_COUNTER, .amount = -1000000});
    const struct command_mutation writes[] = {{COMMAND_MERGE, KEY("b"), .value = buf_slice(&merge)},
                                              {COMMAND_PUT, .key = KEY("c")}};
    is_bounded = true;
    for (uint32_t node = 1; node <= NODES; node++) {
        write_through(node, writes, write_count);
        write_through(node, &(struct command_mutation){COMMAND_DELETE, .key = KEY("b")}, 1);
    }
    buf_deinit(&merge);
}

// Regression: merges share their locks, so later ones overtook a waiting merge until its deadline.
TEST(test_merges_do_not_starve_a_merge) {
    withdraw_through_each_node(1);
}

TEST(test_merges_do_not_starve_a_cross_shard_merge) {
    withdraw_through_each_node(2);
}

// The shard of "c" is unavailable, so one read lock on "a" stays. Yielding would help nobody.
TEST(test_a_writer_behind_a_stuck_lock_blocks_nobody) {
    static struct client stuck;
    const struct shard_id lost =
        shard_map_find(catalog_shard_map(fleet_catalog(fleet, 1)), KEY("c"))->id;
    for (uint32_t node = 1; node <= NODES; node++) {
        fleet->nodes[node].deaf_to_shard = lost.v;
    }
    start_sharer(&stuck, 1, KEY("c"));
    start_writer(1, &(struct command_mutation){COMMAND_PUT, .key = KEY("a")}, 1);
    for (uint32_t ms = 0; ms < 3000; ms += FLEET_STEP_MS) {
        assert_true(step());
    }
    assert_true(writer.is_running);
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
