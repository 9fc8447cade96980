// SPDX-License-Identifier: Apache-2.0
// What a call over several shards waited for. The test writes the stories of its parts.
#include "tests/lib/test.h"
#include "tests/unit/txn/gateway/gateway_world.h"

enum { US_PER_MS = 1000, DEADLINE_MS = 1000 };

struct scene {
    struct world *world;
    struct client client;
    struct story story;
};

static int setup(void **state) {
    struct scene *self = test_calloc(1, sizeof(*self));
    self->world = world_create(4, 4);
    client_init(&self->client);
    self->story.since_ns = self->world->now_ns;
    self->client.call.story = &self->story;
    *state = self;
    return 0;
}

static int teardown(void **state) {
    struct scene *self = *state;
    world_destroy(self->world);
    client_deinit(&self->client);
    test_free(self);
    return 0;
}

TEST_FIXTURE(setup, teardown);

// Does what the router does when the prepare at that shard begins to wait.
static void waits(struct scene *self, struct shard_id shard, enum command_wait cause) {
    struct story *story = world_prepare(self->world, shard, NULL)->story;
    story_turn(story, self->world->now_ns, cause);
    story->place.shard = shard;
}

static uint32_t ms_of(struct scene *self, enum command_wait cause) {
    assert_int_equal(self->client.ended, 1);
    story_turn(&self->story, self->world->now_ns, COMMAND_WAIT_NODE);
    return self->story.waits.us[cause] / US_PER_MS;
}

// Goal: each step of a transaction that had to come again has its own time, and a shard that was
// asked beside a slower one has none.
TEST(test_story_follows_a_transaction_through_its_attempts) {
    struct scene *self = *state;
    self->world->clock = GATEWAY_WAIT;
    client_put_two(self->world, &self->client, 1, DEADLINE_MS);
    world_advance(self->world, 10);
    self->world->clock = GATEWAY_GO;
    world_advance(self->world, 0);
    waits(self, WORLD_A, COMMAND_WAIT_LEADER);
    waits(self, WORLD_B, COMMAND_WAIT_REPLICATION);
    world_advance(self->world, 20);
    world_refused(self->world, WORLD_B, COMMAND_REASON_LOCKED);
    world_advance(self->world, 40);
    world_resolved(self->world, WORLD_A, COMMAND_DECIDE_ABORT, COMMAND_TXN_ABORTED, 0);
    world_advance(self->world, 0);
    waits(self, WORLD_B, COMMAND_WAIT_LOCK);
    world_advance(self->world, 160);
    world_prepared(self->world, WORLD_B, 2);
    waits(self, WORLD_A, COMMAND_WAIT_DISK);
    world_advance(self->world, 80);
    world_prepared(self->world, WORLD_A, 1);
    assert_int_equal(ms_of(self, COMMAND_WAIT_CLOCK), 10);
    assert_int_equal(ms_of(self, COMMAND_WAIT_LEADER), 0);
    assert_int_equal(ms_of(self, COMMAND_WAIT_REPLICATION), 20);
    assert_int_equal(ms_of(self, COMMAND_WAIT_RESOLVE), 40);
    assert_int_equal(ms_of(self, COMMAND_WAIT_LOCK), 160);
    assert_int_equal(ms_of(self, COMMAND_WAIT_DISK), 80);
    assert_int_equal(self->story.longest.shard.v, WORLD_B.v);
}

TEST(test_story_at_the_deadline_is_that_of_the_silent_shard) {
    struct scene *self = *state;
    client_put_two(self->world, &self->client, 1, DEADLINE_MS);
    waits(self, WORLD_A, COMMAND_WAIT_REPLICATION);
    waits(self, WORLD_B, COMMAND_WAIT_LEADER);
    world_prepared(self->world, WORLD_A, 1);
    world_advance(self->world, DEADLINE_MS);
    assert_int_equal(ms_of(self, COMMAND_WAIT_LEADER), DEADLINE_MS);
    assert_int_equal(self->story.longest.shard.v, WORLD_B.v);
}
