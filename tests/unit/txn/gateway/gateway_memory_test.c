// SPDX-License-Identifier: Apache-2.0
// A transaction that outlives its call keeps no large prepares.
#include "tests/lib/test.h"
#include "tests/unit/txn/gateway/gateway_world.h"

static struct world *world;
static struct client client;

static int setup(void **state) {
    (void)state;
    static const uint8_t value[8 << 10];
    const struct command_mutation puts[] = {
        {COMMAND_PUT, KEY("a"), .value = slice_make(value, sizeof(value))},
        {COMMAND_PUT, .key = KEY("h")}};
    world = world_create(4, 4);
    client_init(&client);
    client_commit(world, &client, 1, 5000,
                  &(struct command_commit){.mutation_count = 2, .mutations = puts});
    world_prepared(world, WORLD_A, 5);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    world_destroy(world);
    client_deinit(&client);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static void cancel(void) {
    gateway_cancel(world->gateway, &client.call);
    assert_int_equal(client.result.status, STATUS_UNKNOWN_OUTCOME);
    world_advance(world, 1000);
    assert_null(world_find(world, COMMAND_PREPARE, WORLD_B));
}

TEST(test_a_probe_replaces_a_prepare_in_flight) {
    cancel();
    world_resolved(world, WORLD_B, COMMAND_DECIDE_PROBE, COMMAND_TXN_PREPARED, 6);
    world_resolved(world, WORLD_A, COMMAND_DECIDE_COMMIT, COMMAND_TXN_COMMITTED, 6);
}

TEST(test_a_probe_replaces_the_retry_of_a_prepare) {
    world_answer(world, world_find(world, COMMAND_PREPARE, WORLD_B),
                 &(struct command_txn_answer){.state = COMMAND_TXN_BUSY});
    cancel();
    world_resolved(world, WORLD_B, COMMAND_DECIDE_PROBE, COMMAND_TXN_ABORTED, 0);
    world_resolved(world, WORLD_A, COMMAND_DECIDE_ABORT, COMMAND_TXN_ABORTED, 0);
    assert_int_equal(gateway_stats(world->gateway).in_flight, 0);
}
