// SPDX-License-Identifier: Apache-2.0
// Queues that stop: consumers that freeze, and the age of the oldest due message.
#include "tests/lib/test.h"
#include "tests/unit/txn/router/router_world.h"

#include <stdint.h>

enum { GATEWAY = 4, HEARTBEAT_MS = 100, MS = 1000000 };

static struct world *world;
static uint32_t deliveries;
static struct command_position position;  // of the latest delivery

static int setup(void **state) {
    (void)state;
    world = world_create_led();
    world->topic = (struct command_topic){false, 0, 500, UINT32_MAX, .deliveries_max = 2};
    deliveries = 0;
    return 0;
}

static int teardown(void **state) {
    (void)state;
    world_destroy(world);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static struct world_node *leader(void) {
    return world_node(world, world_leader(world, WORLD_LEFT));
}

static uint64_t wall_us(void) {
    return env_wall_us(&leader()->env);
}

static void emit(struct slice key, uint64_t not_before_us) {
    static uint64_t commits;
    struct world_call call;
    struct buf value;
    buf_init(&value, 64);
    struct codec_writer w = codec_rewrite(&value);
    command_emit_encode(
        &w, &(struct command_emit){.topic = 1, .not_before = hlc_from_wall(not_before_us)});
    const struct command_mutation mutation = {COMMAND_EMIT, key, .value = buf_slice(&value)};
    world_commit(leader(), &call, ++commits, 3000,
                 &(struct command_commit){.mutation_count = 1, .mutations = &mutation});
    world_run(world, 50);
    assert_int_equal(call.ended, 1);
    assert_int_equal(call.status, STATUS_OK);
    world_call_deinit(&call);
    buf_deinit(&value);
}

static struct command_tally tally_before(struct slice end) {
    struct command_tally tallies[COMMAND_TOPICS_MAX] = {0};
    struct command_outbox request = {.from = {.key = KEY("")}, .end = end, .limit = 100};
    const struct shard_descriptor *shard = shard_map_by_id(leader()->map, WORLD_LEFT);
    struct buf page;
    buf_init(&page, 1 << 20);
    struct codec_writer w = codec_rewrite(&page);
    assert_int_equal(dispatch_tally(leader()->dispatch, shard, &request, &w), STATUS_OK);
    assert_int_equal(command_tally_add(buf_slice(&page), tallies, &request), STATUS_OK);
    buf_deinit(&page);
    return tallies[0];
}

static struct command_tally tally(void) {
    return tally_before(KEY("m"));
}

// After a merge, two requests of one count reach the same shard.
TEST(test_a_tally_stops_at_the_end_of_its_range) {
    emit(KEY("a"), 0);
    emit(KEY("c"), 0);
    assert_int_equal(tally_before(KEY("c")).sums[COMMAND_SUM_EFFECTS], 1);
    assert_int_equal(tally().sums[COMMAND_SUM_EFFECTS], 2);
}

static void deliver(void *ctx, const struct command_outbox_row *row, uint32_t tries) {
    (void)ctx;
    (void)tries;
    deliveries++;
    position = row->position;
}

static struct subscription *subscribe(void) {
    struct subscription *subscription =
        subscription_open(&world_node(world, GATEWAY)->subscriptions,
                          &(struct subscription_config){1, 1, 64, 1 << 20, .deliver = deliver});
    subscription_expect_heartbeats(subscription, (uint64_t)HEARTBEAT_MS * MS);
    return subscription;
}

static void beat(struct subscription *subscription, uint32_t ms) {
    for (uint32_t i = 0; i < ms / HEARTBEAT_MS; i++) {
        subscription_heard(subscription);
        world_run(world, HEARTBEAT_MS);
    }
}

// Regression: the timeouts of a frozen sole consumer dead-lettered a healthy message.
TEST(test_a_frozen_consumer_uses_up_only_one_delivery) {
    struct subscription *subscription = subscribe();
    emit(KEY("a"), 0);
    world_run(world, 300);
    emit(KEY("b"), 0);  // the leader still has an earlier request for messages
    world_run(world, 10000);
    assert_int_equal(deliveries, 1);
    assert_int_equal(tally().sums[COMMAND_SUM_DEAD], 0);
    beat(subscription, 200);
    assert_true(deliveries > 1);
}

TEST(test_a_message_that_freezes_its_consumers_is_dead_lettered) {
    emit(KEY("a"), 0);
    for (int i = 0; i < 3; i++) {
        (void)subscribe();
        world_run(world, 4000);
    }
    assert_int_equal(deliveries, 2);
    assert_int_equal(tally().sums[COMMAND_SUM_DEAD], 1);
}

TEST(test_a_hung_job_of_a_live_consumer_is_dead_lettered) {
    emit(KEY("a"), 0);
    beat(subscribe(), 5000);
    assert_int_equal(tally().sums[COMMAND_SUM_DEAD], 1);
}

TEST(test_a_tally_has_the_oldest_due_message) {
    const uint64_t scheduled_us = wall_us() + 3600000000;
    emit(KEY("a"), scheduled_us);
    emit(KEY("a"), 0);  // waits behind the first
    assert_int_equal(tally().due_us, scheduled_us);
    const uint64_t before_us = wall_us();
    emit(KEY("b"), 0);
    const uint64_t due_us = tally().due_us;
    assert_in_range(due_us, before_us, wall_us());
    struct subscription *subscription = subscribe();
    beat(subscription, 100);
    assert_int_equal(deliveries, 1);
    assert_int_equal(tally().due_us, due_us);
    subscription_answer(
        subscription,
        &(struct command_act){COMMAND_LATER, {KEY("b"), 1, position}, .later_ms = 60000});
    beat(subscription, 100);
    assert_in_range(tally().due_us, wall_us() + 59000000, wall_us() + 61000000);
}
