// SPDX-License-Identifier: Apache-2.0
// Large requests and responses on a slow link between the gateway (node 4) and the leader (node 1).
// Regression: each attempt queued another copy.
#include "dataplane/base/minmax.h"
#include "tests/lib/test.h"
#include "tests/unit/txn/router/router_world.h"

enum { SIZE = 90000, BYTES_PER_MS = 50, LATENCY_MS = 300, COPIES_MAX = 16 };

static const uint8_t value[SIZE];
static struct world *world;
static struct world_call call;
static struct env network;

// Only large messages take this link, and it never runs out of other traffic behind them.
static struct slow_link {
    struct world_letter letters[COPIES_MAX];
    uint64_t ends[COPIES_MAX];
    uint32_t copies;
    uint32_t arrived;
    uint64_t added;
    uint64_t left;
    uint64_t moved_ns;
    uint32_t buffered_ms;  // added to the latency
    bool is_down;
    bool has_detour;
} slow;

static void send_slowly(void *ctx, struct node_id peer, enum peer_message_type type,
                        struct slice body) {
    if (body.size < SIZE || type == PEER_RAFT) {
        network.send(ctx, peer, type, body);
        return;
    }
    const struct world_node *node = ctx;
    assert_true(slow.copies < COPIES_MAX);
    slow.added += body.size;
    slow.ends[slow.copies] = slow.added;
    slow.letters[slow.copies++] = (struct world_letter){node->id, peer, type, bytes_copy(body)};
}

static struct env_queue queue_of(void *ctx, struct node_id peer, bool direct) {
    (void)ctx;
    if (slow.has_detour && !direct) { return (struct env_queue){.hop = {3}}; }
    if (slow.is_down) { return (struct env_queue){0}; }
    return (struct env_queue){peer, slow.added, slow.added - slow.left,
                              world->now_ns - slow.moved_ns};
}

static void run_link(uint32_t ms) {
    for (uint32_t i = 0; i < ms; i++) {
        slow.left += BYTES_PER_MS;
        slow.added = max_u64(slow.added, slow.left + BYTES_PER_MS);
        slow.moved_ns = world->now_ns;
        if (slow.arrived < slow.copies &&
            slow.left >= slow.ends[slow.arrived] +
                             (uint64_t)(LATENCY_MS + slow.buffered_ms) * BYTES_PER_MS) {
            const struct world_letter *letter = &slow.letters[slow.arrived++];
            assert_int_equal(world_receive(world_node(world, letter->to.v), letter), STATUS_OK);
        }
        world_run(world, 1);
    }
}

static void start_commit(uint64_t id) {
    const struct command_mutation put = {COMMAND_PUT, KEY("a"), .value = slice_make(value, SIZE)};
    const struct command_commit commit = {.mutations = &put, .mutation_count = 1};
    world_commit(world_node(world, 4), &call, id, 20000, &commit);
}

static void create_world(uint32_t sender) {
    world = world_create_led();
    start_commit(1);
    world_run(world, 100);
    assert_int_equal(call.status, STATUS_OK);
    world_call_deinit(&call);
    slow = (struct slow_link){0};
    struct env *env = &world_node(world, sender)->env;
    network = *env;
    env->send = send_slowly;
    env->queue = queue_of;
}

static int setup_request(void **state) {
    (void)state;
    create_world(4);
    start_commit(2);
    return 0;
}

static int setup_response(void **state) {
    (void)state;
    create_world(1);
    world_read_within(world_node(world, 4), &call, KEY("a"), NULL, 20000);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    world_destroy(world);
    world_call_deinit(&call);
    for (uint32_t i = 0; i < slow.copies; i++) {
        bytes_unref(slow.letters[i].body);
    }
    return 0;
}

TEST_FIXTURE(setup_request, teardown);

TEST(test_a_large_message_is_sent_once) {
    run_link(2500);
    assert_int_equal(call.status, STATUS_OK);
    assert_int_equal(slow.copies, 1);
}

TEST_AGAIN(test_a_large_message_is_sent_once, response, setup_response, teardown);

// The message itself makes its link look broken.
TEST(test_a_new_detour_gets_no_copy) {
    slow.buffered_ms = 1200;
    run_link(1700);
    slow.has_detour = true;
    run_link(2000);
    assert_int_equal(call.status, STATUS_OK);
    assert_int_equal(slow.copies, 1);
}

TEST_AGAIN(test_a_new_detour_gets_no_copy, response, setup_response, teardown);

TEST(test_a_loss_on_a_busy_link_is_retried) {
    slow.arrived = 1;
    run_link(8000);
    assert_int_equal(call.status, STATUS_OK);
    assert_in_range(slow.copies, 2, 3);  // a request tries a follower first
}

TEST_AGAIN(test_a_loss_on_a_busy_link_is_retried, response, setup_response, teardown);

TEST(test_a_stalled_link_holds_nothing_back) {
    run_link(450);
    world_run(world, 600);
    assert_int_equal(slow.copies, 2);
}

TEST_AGAIN(test_a_stalled_link_holds_nothing_back, response, setup_response, teardown);

TEST(test_a_closed_link_holds_nothing_back) {
    run_link(450);
    slow.is_down = true;
    world_run(world, 100);
    assert_int_equal(slow.copies, 2);
}

TEST_AGAIN(test_a_closed_link_holds_nothing_back, response, setup_response, teardown);

TEST(test_a_new_leader_is_asked_at_once) {
    run_link(100);
    router_on_leader(world_node(world, 4)->router, WORLD_LEFT, (struct node_id){2}, 99);
    run_link(1);
    assert_int_equal(slow.copies, 2);
}

TEST_WITH(test_the_next_call_in_a_slot_is_answered, setup_response, teardown) {
    run_link(100);
    router_cancel(world_node(world, 4)->router, &call.call);
    world_call_deinit(&call);
    world_read(world_node(world, 4), &call, KEY("a"), NULL);
    run_link(100);
    assert_int_equal(slow.copies, 2);
}
