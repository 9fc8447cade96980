// SPDX-License-Identifier: Apache-2.0
// Full pools at a gateway (node 4) and at the leader of the left shard (node 1).
#include "tests/lib/test.h"
#include "tests/unit/txn/router/router_world.h"

#include <stdint.h>

enum { SMALL = 2, LARGE = 64 };

static struct world *world;

static void expect(struct world_call *call, enum status status) {
    for (uint32_t ms = 0; ms < 1000 && call->ended == 0; ms++) {
        world_run(world, 1);
    }
    assert_int_equal(call->status, status);
    world_call_deinit(call);
}

static struct world_part part_of(uint64_t id, struct slice key) {
    return (struct world_part){id, id, world_node(world, 1)->hlc.last, key, .value = key};
}

// Puts that wait for a lock fill the smaller of the two pools.
static void fill_and_pass(uint32_t calls_max, uint32_t served_max) {
    world = world_create(calls_max, served_max, true);
    struct world_node *gateway = world_node(world, 4);
    const struct world_part part = part_of(1, KEY("a"));
    struct world_call waiting[SMALL];
    struct world_call call;
    world_prepare(gateway, &call, &part, 1000);
    expect(&call, STATUS_OK);
    for (uint32_t i = 0; i < SMALL; i++) {
        world_put(gateway, &waiting[i], 10 + i, KEY("a"), KEY("a"));
    }
    struct world_call others[2];
    world->privileged = true;
    world_read(gateway, &others[0], KEY("b"), NULL);
    world->privileged = false;
    world_read(gateway, &call, KEY("b"), NULL);
    world_catalog(gateway, &others[1], SLICE_LITERAL("grant"));
    expect(&call, STATUS_OVERLOADED);
    expect(&others[0], STATUS_OK);
    expect(&others[1], STATUS_OK);
    world_read(gateway, &call, SLICE_LITERAL("\0\0\0\2b"), NULL);
    expect(&call, STATUS_OK);
    world_resolve(gateway, &call, &part, COMMAND_DECIDE_ABORT, HLC_ZERO);
    expect(&call, STATUS_OK);
    for (uint32_t i = 0; i < SMALL; i++) {
        expect(&waiting[i], STATUS_OK);
    }
    world_destroy(world);
}

TEST(test_others_pass_a_full_gateway) {
    fill_and_pass(SMALL, LARGE);
}

TEST(test_others_pass_a_full_leader) {
    fill_and_pass(LARGE, SMALL);
}

TEST(test_full_lock_tables_refuse_only_new_prepares) {
    world = world_create_led();
    struct world_node *gateway = world_node(world, 4);
    struct fair_pool *pool = apply_lock_pool(world_node(world, 1)->apply);
    static const uint8_t value[512];  // larger than the headroom
    struct world_part parts[] = {part_of(1, KEY("a")), part_of(2, KEY("b")), part_of(3, KEY("c"))};
    parts[1].value = slice_make(value, sizeof(value));
    struct world_call call;
    pool->capacity = 1;
    for (uint32_t copy = 0; copy < 2; copy++) {
        world_prepare(gateway, &call, &parts[0], 1000);
        expect(&call, STATUS_OK);
    }
    pool->capacity = pool->used;
    world_prepare(gateway, &call, &parts[1], 1000);
    expect(&call, STATUS_OVERLOADED);
    world->privileged = true;
    world_prepare(gateway, &call, &parts[1], 1000);
    expect(&call, STATUS_OK);
    pool->capacity = 1;
    world_prepare(gateway, &call, &parts[2], 1000);
    expect(&call, STATUS_OVERLOADED);  // root's reserve is bounded too
    for (uint32_t i = 0; i < 2; i++) {
        world_resolve(gateway, &call, &parts[i], COMMAND_DECIDE_ABORT, HLC_ZERO);
        expect(&call, STATUS_OK);
    }
    assert_int_equal(pool->used, 0);
    world_destroy(world);
}
