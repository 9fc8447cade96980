// SPDX-License-Identifier: Apache-2.0
// Which commits a leader with a full disk still proposes.
#include "dataplane/replica/replica_room.h"
#include "tests/lib/test.h"
#include "tests/unit/txn/router/router_world.h"

static void expect(struct world *world, struct world_call *call, enum status status) {
    world_run(world, 100);
    assert_int_equal(call->ended, 1);
    assert_int_equal(call->status, status);
    world_call_deinit(call);
}

// Regression: the retry of a commit got NO_SPACE instead of its outcome.
TEST(test_full_disk_answers_retries) {
    struct world *world = world_create_led();
    struct world_node *leader = world_node(world, 1);
    struct world_call first;
    struct world_call retry;
    world_put(leader, &first, 1, KEY("a"), SLICE_LITERAL("x"));
    replica_table_set_room(leader->table, REPLICA_ROOM_CRITICAL, "full");
    for (int i = 0; i < 2; i++) {  // while the first is in flight, and after it is applied
        world_put(leader, &retry, 1, KEY("a"), SLICE_LITERAL("x"));
        expect(world, &retry, STATUS_OK);
    }
    expect(world, &first, STATUS_OK);
    world_put(leader, &first, 2, KEY("a"), SLICE_LITERAL("x"));
    expect(world, &first, STATUS_NO_SPACE);
    world_destroy(world);
}

static uint64_t last_index(struct world_node *node, struct shard_id shard) {
    struct replica_frontiers frontiers;
    replica_frontiers(replica_table_find(node->table, shard), &frontiers);
    return frontiers.last;
}

// Regression: retries used up the log space that reads and elections need.
TEST(test_full_disk_does_not_log_a_finished_commit_again) {
    struct world *world = world_create_led();
    struct world_node *leader = world_node(world, 1);
    struct world_call call;
    world_put(leader, &call, 1, KEY("a"), SLICE_LITERAL("x"));
    world_run(world, 100);
    const struct command_certificate first = call.certificate;
    expect(world, &call, STATUS_OK);
    replica_table_set_room(leader->table, REPLICA_ROOM_CRITICAL, "full");
    const uint64_t last = last_index(leader, first.shard);
    world_put(leader, &call, 1, KEY("a"), SLICE_LITERAL("x"));
    world_run(world, 100);
    assert_int_equal(call.certificate.timestamp.v, first.timestamp.v);
    expect(world, &call, STATUS_OK);
    world_put(leader, &call, 1, KEY("a"), SLICE_LITERAL("another value"));
    expect(world, &call, STATUS_INVALID_ARGUMENT);
    assert_int_equal(last_index(leader, first.shard), last);
    world_destroy(world);
}

TEST(test_full_disk_does_not_log_a_pending_commit_again) {
    struct world *world = world_create_led();
    struct world_node *leader = world_node(world, 1);
    struct world_call first;
    struct world_call retry;
    world_node(world, 2)->disk_hangs = world_node(world, 3)->disk_hangs = true;
    world_create_key(leader, &first, 1, KEY("a"), 3000);
    world_run(world, 1);
    replica_table_set_room(leader->table, REPLICA_ROOM_CRITICAL, "full");
    const uint64_t last = last_index(leader, WORLD_LEFT);
    for (uint32_t gateway = 1; gateway <= WORLD_NODES; gateway += 3) {
        world_create_key(world_node(world, gateway), &retry, 1, KEY("a"), 50);
        expect(world, &retry, STATUS_UNKNOWN_OUTCOME);
    }
    world_create_key(world_node(world, 4), &retry, 1, KEY("a"), 3000);
    world_run(world, 10);
    world_node(world, 2)->disk_hangs = world_node(world, 3)->disk_hangs = false;
    expect(world, &retry, STATUS_OK);
    assert_int_equal(last_index(leader, WORLD_LEFT), last);
    expect(world, &first, STATUS_OK);
    world_destroy(world);
}

static struct command_txn_answer expect_state(struct world *world, struct world_call *call,
                                              enum command_txn_state state) {
    world_run(world, 10);
    assert_int_equal(call->ended, 1);
    assert_int_equal(call->status, STATUS_OK);
    const struct command_txn_answer answer = world_answer(call);
    assert_int_equal(answer.state, state);
    world_call_deinit(call);
    return answer;
}

TEST(test_full_disk_does_not_log_a_cross_shard_retry) {
    struct world *world = world_create_led();
    struct world_node *leader = world_node(world, 1);
    const struct hlc_ts now = hlc_peek(&leader->hlc, env_wall_us(&leader->env));
    const struct world_part part = {
        .id = 1, .attempt = 1, .begin = now, .key = KEY("a"), .home = true};
    struct world_part retry = part;
    retry.attempt = 2;
    struct world_call first;
    struct world_call call;
    const uint64_t last = last_index(leader, WORLD_LEFT);
    world_prepare(leader, &first, &part, 1000);
    replica_table_set_room(leader->table, REPLICA_ROOM_CRITICAL, "full");
    world_prepare(leader, &call, &retry, 1000);
    (void)expect_state(world, &call, COMMAND_TXN_BUSY);
    const struct hlc_ts commit = expect_state(world, &first, COMMAND_TXN_PREPARED).timestamp;
    assert_true(leader->recoveries > 0);
    world_prepare(leader, &call, &part, 1000);
    assert_int_equal(expect_state(world, &call, COMMAND_TXN_PREPARED).timestamp.v, commit.v);
    world_resolve(leader, &call, &retry, COMMAND_DECIDE_PROBE, HLC_ZERO);
    (void)expect_state(world, &call, COMMAND_TXN_BUSY);
    world_put(leader, &call, 1, KEY("a"), SLICE_EMPTY);  // as after a shard merge
    router_cancel(leader->router, &call.call);
    expect(world, &call, STATUS_UNKNOWN_OUTCOME);
    assert_int_equal(last_index(leader, WORLD_LEFT), last + 1);

    world_resolve(leader, &call, &part, COMMAND_DECIDE_COMMIT, commit);
    (void)expect_state(world, &call, COMMAND_TXN_COMMITTED);
    world_prepare(leader, &call, &retry, 1000);
    assert_int_equal(expect_state(world, &call, COMMAND_TXN_ABORTED).outcome.timestamp.v, commit.v);
    world_resolve(leader, &call, &retry, COMMAND_DECIDE_ABORT, HLC_ZERO);
    assert_int_equal(expect_state(world, &call, COMMAND_TXN_ABORTED).outcome.timestamp.v, commit.v);
    assert_int_equal(last_index(leader, WORLD_LEFT), last + 2);

    // A probe of an unknown id must still leave its tombstone.
    retry.id = 2;
    world_resolve(leader, &call, &retry, COMMAND_DECIDE_PROBE, HLC_ZERO);
    (void)expect_state(world, &call, COMMAND_TXN_ABORTED);
    assert_int_equal(last_index(leader, WORLD_LEFT), last + 3);
    world_destroy(world);
}

TEST(test_full_disk_admits_parts_that_add_nothing) {
    struct world *world = world_create_led();
    struct world_node *leader = world_node(world, 1);
    const struct hlc_ts now = hlc_peek(&leader->hlc, env_wall_us(&leader->env));
    const struct world_part part = {
        .id = 1, .attempt = 1, .begin = now, .snapshot = now, .key = KEY("a"), .reads = true};
    struct world_call call;
    replica_table_set_room(leader->table, REPLICA_ROOM_CRITICAL, "full");
    world_prepare(leader, &call, &part, 1000);
    expect(world, &call, STATUS_NO_SPACE);
    replica_table_set_room(leader->table, REPLICA_ROOM_NONE, "full");
    world_prepare(leader, &call, &part, 1000);
    expect(world, &call, STATUS_OK);
    world_destroy(world);
}

// Regression: gateways of release 0.3 used up the ballast with the records of rejected commits.
TEST(test_abort_records_are_limited_unless_they_release_a_lock) {
    struct world *world = world_create_led();
    struct world_node *leader = world_node(world, 1);
    const struct hlc_ts now = hlc_peek(&leader->hlc, env_wall_us(&leader->env));
    const struct world_part held = {.id = 1, .attempt = 1, .begin = now, .key = KEY("z")};
    struct world_part part = {
        .id = 1, .attempt = 1, .begin = now, .snapshot = now, .key = KEY("a"), .reads = true};
    struct world_call call;
    world_prepare(leader, &call, &held, 1000);
    expect(world, &call, STATUS_OK);
    replica_table_set_room(leader->table, REPLICA_ROOM_NONE, "full");
    participant_limit_aborts(leader->participant, true);
    for (enum status st = STATUS_OK; st != STATUS_NO_SPACE;) {
        part.id++;
        assert_in_range(part.id, 0, 300);
        world_resolve(leader, &call, &part, COMMAND_DECIDE_PROBE, HLC_ZERO);
        world_run(world, 10);
        st = call.status;
        world_call_deinit(&call);
    }
    struct world_part other = held;
    other.key = part.key;
    world_resolve(leader, &call, &other, COMMAND_DECIDE_PROBE, HLC_ZERO);
    (void)expect_state(world, &call, COMMAND_TXN_ABORTED);
    world_prepare(leader, &call, &part, 1000);
    expect(world, &call, STATUS_NO_SPACE);
    world_run(world, 2000);
    world_resolve(leader, &call, &part, COMMAND_DECIDE_PROBE, HLC_ZERO);
    (void)expect_state(world, &call, COMMAND_TXN_ABORTED);
    world_destroy(world);
}

static bool is_for_first_node(struct world *world, const struct world_letter *letter) {
    (void)world;
    return letter->to.v == 1;
}

// Regression: a deposed leader answered NO_SPACE for an id that its successor had committed.
TEST(test_no_space_requires_a_lease) {
    struct world *world = world_create_led();
    struct world_node *old = world_node(world, 1);
    struct world_call call;
    assert_int_equal(
        replica_transfer(replica_table_find(old->table, WORLD_LEFT), (struct node_id){2}),
        STATUS_OK);
    world_turn(old);
    world->lose = is_for_first_node;
    world_run(world, 20);
    world_put(world_node(world, 2), &call, 1, KEY("a"), SLICE_LITERAL("x"));
    expect(world, &call, STATUS_OK);
    assert_true(replica_is_leader(replica_table_find(old->table, WORLD_LEFT)));
    replica_table_set_room(old->table, REPLICA_ROOM_NONE, "full");
    world_put(old, &call, 1, KEY("a"), SLICE_LITERAL("x"));
    world->lose = NULL;
    world_run(world, 2000);
    expect(world, &call, STATUS_OK);
    world_destroy(world);
}
