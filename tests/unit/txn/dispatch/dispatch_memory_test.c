// SPDX-License-Identifier: Apache-2.0
// A consumer whose gateway has no memory for deliveries.
#include "dataplane/base/mark.h"
#include "tests/lib/test.h"
#include "tests/unit/txn/router/router_world.h"

#include <stddef.h>
#include <stdint.h>

struct consumer {
    bool is_full;
    uint32_t count;
};

static void deliver(void *ctx, const struct command_outbox_row *row, uint32_t tries) {
    (void)row;
    assert_int_equal(tries, 1);
    ((struct consumer *)ctx)->count++;
}

static bool has_memory(void *ctx, size_t size) {
    (void)size;
    return !((const struct consumer *)ctx)->is_full;
}

static void emit(struct world *world) {
    struct world_call call;
    struct buf value;
    buf_init(&value, 64);
    struct codec_writer w = codec_rewrite(&value);
    command_emit_encode(&w, &(struct command_emit){.topic = 1});
    const struct command_mutation mutation = {COMMAND_EMIT, KEY("a"), .value = buf_slice(&value)};
    world_commit(world_node(world, 1), &call, 1, 3000,
                 &(struct command_commit){.mutation_count = 1, .mutations = &mutation});
    world_run(world, 100);
    assert_true(call.ended == 1 && call.status == STATUS_OK);
    world_call_deinit(&call);
    buf_deinit(&value);
}

TEST(test_a_subscription_waits_for_memory) {
    world_dispatch_limits = DISPATCH_LIMITS;
    struct world *world = world_create_led();
    struct consumer consumer = {.is_full = true};
    const struct subscription *subscription = subscription_open(
        &world_node(world, 4)->subscriptions,
        &(struct subscription_config){1, 1, 64, 1 << 20, deliver, &consumer, NULL, has_memory});
    emit(world);
    world_run(world, 3000);
    assert_int_equal(consumer.count, 0);
    assert_int_equal(mark_count("subscription.no_memory"), 1);
    assert_false(subscription_is_stalled(subscription));
    consumer.is_full = false;
    world_run(world, 200);
    assert_int_equal(consumer.count, 1);
    world_destroy(world);
}
