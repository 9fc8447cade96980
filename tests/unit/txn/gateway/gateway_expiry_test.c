// SPDX-License-Identifier: Apache-2.0
// What a gateway does with a transaction that is prepared everywhere, but too late for an expiry.
#include "dataplane/base/mem.h"
#include "tests/lib/test.h"
#include "tests/unit/txn/gateway/gateway_world.h"

#include <string.h>

struct fixture {
    struct world *world;
    struct client client;
};

static int setup(void **state) {
    struct fixture *f = mem_alloc(sizeof(*f));
    f->world = world_create(4, 4);
    client_init(&f->client);
    *state = f;
    return 0;
}

static int teardown(void **state) {
    struct fixture *f = *state;
    world_destroy(f->world);
    client_deinit(&f->client);
    mem_free(f);
    return 0;
}

TEST_FIXTURE(setup, teardown);

// Both are prepared, but A only until the timestamp of B.
static void prepared_too_late(struct fixture *f) {
    struct command_prepare_view view;
    world_answer(
        f->world, world_prepare(f->world, WORLD_A, &view),
        &(struct command_txn_answer){COMMAND_TXN_PREPARED, .timestamp = {5}, .until = {9}});
    world_prepared(f->world, WORLD_B, 9);
    world_resolved(f->world, WORLD_A, COMMAND_DECIDE_ABORT, COMMAND_TXN_ABORTED, 0);
    world_resolved(f->world, WORLD_B, COMMAND_DECIDE_ABORT, COMMAND_TXN_ABORTED, 0);
}

TEST(test_gateway_tries_again_after_an_expiry) {
    struct fixture *f = *state;
    client_put_two(f->world, &f->client, 1, 1000);
    prepared_too_late(f);
    world_advance(f->world, 100);
    assert_int_equal(f->client.ended, 0);
    world_prepared(f->world, WORLD_A, 20);
    world_prepared(f->world, WORLD_B, 21);
    assert_int_equal(client_outcome(&f->client).timestamp.v, 21);
}

TEST(test_gateway_names_an_expiry_at_the_deadline) {
    struct fixture *f = *state;
    client_put_two(f->world, &f->client, 1, 20);
    for (uint32_t ms = 0; ms <= 20 && f->client.ended == 0; ms++) {
        if (world_find(f->world, COMMAND_PREPARE, WORLD_A) != NULL) { prepared_too_late(f); }
        world_advance(f->world, 1);
    }
    assert_int_equal(f->client.result.status, STATUS_ABORTED_RETRY);
    assert_non_null(strstr(f->client.detail, "expired during the commit"));
}

TEST(test_gateway_recovers_by_the_until_of_its_own_record) {
    struct fixture *f = *state;
    struct command_prepare_view view;
    client_put_two(f->world, &f->client, 1, 1000);
    const struct slice prepare = world_prepare(f->world, WORLD_B, &view)->payload;
    struct bytes *kept = bytes_copy(prepare);
    const struct lock_holder holder = {view.txn, view.attempt,      view.begin,
                                       {30},     bytes_slice(kept), .until = {40}};
    world_destroy(f->world);  // the coordinator dies
    f->world = world_create(4, 4);
    gateway_recover(f->world->gateway, WORLD_B, &holder);
    bytes_unref(kept);
    world_advance(f->world, 0);
    world_resolved(f->world, WORLD_A, COMMAND_DECIDE_PROBE, COMMAND_TXN_PREPARED, 40);
    world_resolved(f->world, WORLD_A, COMMAND_DECIDE_ABORT, COMMAND_TXN_ABORTED, 0);
    world_resolved(f->world, WORLD_B, COMMAND_DECIDE_ABORT, COMMAND_TXN_ABORTED, 0);
    assert_int_equal(gateway_stats(f->world->gateway).recovered, 1);
}
