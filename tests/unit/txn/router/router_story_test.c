// SPDX-License-Identifier: Apache-2.0
// What a call waited for, at the leader's node and through others. Node 1 leads the left shard.
#include "tests/lib/test.h"
#include "tests/unit/txn/router/router_world.h"

#include <stddef.h>

enum { WAIT_MS = 1200, DEADLINE_MS = 10000, HOLDER = 7, US_PER_MS = 1000, NS_PER_US = 1000 };

struct scene {
    struct world *world;
    struct story story;
    uint64_t began_ns;
    struct world_call call;
};

static int setup(void **state) {
    struct scene *self = test_calloc(1, sizeof(*self));
    self->world = world_create_led();
    *state = self;
    return 0;
}

static int teardown(void **state) {
    struct scene *self = *state;
    world_destroy(self->world);
    test_free(self);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static void begin_put(struct scene *self, uint32_t gateway, uint64_t deadline_ms) {
    const struct command_mutation put = {COMMAND_PUT, KEY("a"), .value = SLICE_LITERAL("v")};
    self->began_ns = self->world->now_ns;
    self->story = (struct story){.since_ns = self->began_ns};
    self->world->next_story = &self->story;
    world_commit(world_node(self->world, gateway), &self->call, self->began_ns, deadline_ms,
                 &(struct command_commit){.mutation_count = 1, .mutations = &put});
}

// Runs the call to its end. All its time is accounted for, and three quarters by that cause.
static void expect(struct scene *self, enum status status, enum command_wait cause) {
    while (self->call.ended == 0) {
        world_run(self->world, 1);
    }
    assert_int_equal(self->call.status, status);
    world_call_deinit(&self->call);
    story_turn(&self->story, self->world->now_ns, COMMAND_WAIT_NODE);
    const uint64_t us = (self->world->now_ns - self->began_ns) / NS_PER_US;
    assert_int_equal(command_waits_us(&self->story.waits), us);
    assert_string_equal(command_wait_name(command_waits_longest(&self->story.waits)),
                        command_wait_name(cause));
    assert_in_range(self->story.waits.us[cause], us / 4 * 3, us);
    assert_int_equal(self->story.longest.shard.v, WORLD_LEFT.v);
}

static void put_behind_a_lock(struct scene *self, uint32_t gateway) {
    struct world_node *leader = world_node(self->world, 1);
    const struct world_part part = {.id = HOLDER + gateway,
                                    .attempt = 1,
                                    .begin = hlc_peek(&leader->hlc, env_wall_us(&leader->env)),
                                    .key = KEY("a"),
                                    .value = SLICE_LITERAL("new")};
    struct world_call other;
    world_prepare(leader, &other, &part, DEADLINE_MS);
    world_run(self->world, 20);
    assert_int_equal(world_answer(&other).state, COMMAND_TXN_PREPARED);
    world_call_deinit(&other);
    begin_put(self, gateway, DEADLINE_MS);
    world_run(self->world, WAIT_MS);
    world_resolve(leader, &other, &part, COMMAND_DECIDE_ABORT, HLC_ZERO);
    expect(self, STATUS_OK, COMMAND_WAIT_LOCK);
    world_call_deinit(&other);
}

TEST(test_story_names_a_lock_and_its_holder) {
    struct scene *self = *state;
    for (uint32_t gateway = 1; gateway <= WORLD_NODES; gateway++) {
        put_behind_a_lock(self, gateway);
        assert_true(txn_id_equal(self->story.waits.holder, world_txn_id(HOLDER + gateway)));
        assert_int_equal(self->story.longest.node.v, 1);
        assert_true(gateway == 1 ? self->story.attempts == 1 : self->story.attempts > 1);
    }
}

// Goal: the answer comes after its attempt was given up, and still says which disk it was.
TEST(test_story_tells_the_leaders_disk_from_those_of_its_followers) {
    struct scene *self = *state;
    for (uint32_t round = 0; round < 2 * WORLD_NODES; round++) {
        const bool own = round % 2 == 0;
        for (uint32_t node = 1; node <= WORLD_REPLICAS; node++) {
            world_node(self->world, node)->disk_hangs = own == (node == 1);
        }
        begin_put(self, 1 + round / 2, DEADLINE_MS);
        world_run(self->world, WAIT_MS);
        for (uint32_t node = 1; node <= WORLD_REPLICAS; node++) {
            world_node(self->world, node)->disk_hangs = false;
        }
        expect(self, STATUS_OK, own ? COMMAND_WAIT_DISK : COMMAND_WAIT_REPLICATION);
        world_run(self->world, 100);
    }
}

TEST(test_story_of_a_call_that_ends_at_its_deadline) {
    struct scene *self = *state;
    world_node(self->world, 1)->disk_hangs = true;
    begin_put(self, 1, WAIT_MS);
    expect(self, STATUS_UNKNOWN_OUTCOME, COMMAND_WAIT_DISK);
    // Another gateway has heard nothing, and claims no more.
    begin_put(self, 2, 400);
    expect(self, STATUS_UNKNOWN_OUTCOME, COMMAND_WAIT_PEER);
    assert_int_equal(self->story.longest.node.v, 1);
}

TEST(test_story_of_a_leader_that_is_replaced) {
    struct scene *self = *state;
    self->world->cut = 1;
    begin_put(self, 2, DEADLINE_MS);
    expect(self, STATUS_OK, COMMAND_WAIT_LEADER);
    assert_int_equal(self->story.longest.node.v, 1);
}

TEST_WITH(test_story_waits_travel_behind_an_answer, NULL, NULL) {
    const struct command_response sent = {
        .waits = {.us = {[COMMAND_WAIT_LOCK] = UINT32_MAX, [COMMAND_WAIT_DISK] = 1},
                  .holder = {{9}}}};
    struct command_response got;
    struct buf bytes;
    struct codec_writer w;
    buf_init(&bytes, 1 << 10);
    codec_writer_init(&w, &bytes);
    command_response_encode(&w, &(struct command_response){0});
    const size_t plain_size = bytes.size;
    buf_reset(&bytes);
    command_response_encode(&w, &sent);
    assert_int_equal(command_response_decode(buf_slice(&bytes), &got), STATUS_OK);
    assert_memory_equal(got.waits.us, sent.waits.us, sizeof(sent.waits.us));
    assert_true(txn_id_equal(got.waits.holder, sent.waits.holder));
    for (size_t size = plain_size + 1; size < bytes.size; size++) {
        assert_int_equal(command_response_decode(slice_make(bytes.data, size), &got),
                         STATUS_CORRUPT);
    }
    buf_deinit(&bytes);
}
