// SPDX-License-Identifier: Apache-2.0
// The gateway (node 4) is behind a slow hop that no send queue shows, like the second of a detour.
// Regression: each attempt sent another copy of the request, and got another copy of the result.
#include "dataplane/base/minmax.h"
#include "tests/lib/test.h"
#include "tests/unit/txn/router/router_world.h"

#include <stddef.h>

enum { SIZE = 90000, SMALL_SIZE = 9000, NS_PER_BYTE = 30000, GATEWAY = 4, LETTERS_MAX = 4096 };

static const uint8_t value[3 * SIZE];
static struct world *world;
static struct world_call call;
static struct env network;

// Each link keeps its messages in order.
static struct {
    struct world_letter letters[LETTERS_MAX];
    uint64_t due_ns[LETTERS_MAX];
    uint64_t free_ns[WORLD_NODES + 1][WORLD_NODES + 1];
    uint32_t count;
    uint32_t copies;  // messages with a value
    uint32_t losses;  // that many of the first copies are lost
} slow;

static void send_slowly(void *ctx, struct node_id peer, enum peer_message_type type,
                        struct slice body) {
    if (type != PEER_REQUEST && type != PEER_RESPONSE) {
        network.send(ctx, peer, type, body);
        return;
    }
    const struct world_node *node = ctx;
    uint64_t *free_ns = &slow.free_ns[node->id.v][peer.v];
    *free_ns = max_u64(*free_ns, world->now_ns) + body.size * NS_PER_BYTE;
    if (body.size >= SMALL_SIZE && ++slow.copies <= slow.losses) { return; }
    assert_true(slow.count < LETTERS_MAX);
    slow.due_ns[slow.count] = *free_ns;
    slow.letters[slow.count++] = (struct world_letter){node->id, peer, type, bytes_copy(body)};
}

static struct env_queue empty_queue(void *ctx, struct node_id peer, bool direct) {
    (void)ctx;
    (void)direct;
    return (struct env_queue){.hop = peer};
}

static void run_links(uint32_t ms) {
    for (; ms > 0; ms--) {
        for (uint32_t i = 0; i < slow.count; i++) {
            const struct world_letter *letter = &slow.letters[i];
            if (slow.due_ns[i] > world->now_ns || letter->to.v == world->cut) { continue; }
            slow.due_ns[i] = UINT64_MAX;
            assert_int_equal(world_receive(world_node(world, letter->to.v), letter), STATUS_OK);
        }
        world_run(world, 1);
    }
}

static void start_commit(struct world_call *commit_call, uint64_t id, size_t size) {
    const struct command_mutation put = {COMMAND_PUT, KEY("a"), .value = slice_make(value, size)};
    const struct command_commit commit = {.mutations = &put, .mutation_count = 1};
    world_commit(world_node(world, GATEWAY), commit_call, id, 20000, &commit);
}

static void start_read(void) {
    world_read_within(world_node(world, GATEWAY), &call, KEY("a"), NULL, 20000);
}

static void expect_success(uint32_t ms, uint32_t copies) {
    run_links(ms);
    assert_int_equal(slow.copies, copies);
    assert_int_equal(call.ended, 1);
    assert_int_equal(call.status, STATUS_OK);
}

static int setup(void **state) {
    (void)state;
    world = world_create_led();
    start_commit(&call, 1, SIZE);
    world_run(world, 100);
    world_call_deinit(&call);
    memset(&slow, 0, sizeof(slow));
    network = world_node(world, 1)->env;
    for (uint32_t id = 1; id <= WORLD_NODES; id++) {
        world_node(world, id)->env.send = send_slowly;
        world_node(world, id)->env.queue = empty_queue;
    }
    return 0;
}

static int teardown(void **state) {
    (void)state;
    world_destroy(world);
    world_call_deinit(&call);
    for (uint32_t i = 0; i < slow.count; i++) {
        bytes_unref(slow.letters[i].body);
    }
    return 0;
}

TEST_FIXTURE(setup, teardown);

TEST(test_a_request_crosses_once) {
    start_commit(&call, 2, SIZE);
    expect_success(3000, 1);
}

TEST(test_a_result_crosses_once) {
    start_read();
    expect_success(3000, 1);
}

TEST(test_a_running_commit_is_not_resent) {
    world_node(world, 2)->disk_hangs = world_node(world, 3)->disk_hangs = true;
    start_commit(&call, 2, SIZE);
    run_links(4000);
    assert_int_equal(call.ended, 0);
    world_node(world, 2)->disk_hangs = world_node(world, 3)->disk_hangs = false;
    expect_success(100, 1);
}

// The next call reuses the gateway's slot, while the leader still runs the abandoned one.
TEST(test_a_commit_behind_an_abandoned_one_is_not_resent) {
    const struct command_mutation put = {COMMAND_PUT, KEY("b"), .value = KEY("abandoned")};
    const struct command_commit commit = {.mutations = &put, .mutation_count = 1};
    world_node(world, 2)->disk_hangs = world_node(world, 3)->disk_hangs = true;
    world_commit(world_node(world, GATEWAY), &call, 3, 20000, &commit);
    run_links(100);
    router_cancel(world_node(world, GATEWAY)->router, &call.call);
    assert_int_equal(call.status, STATUS_UNKNOWN_OUTCOME);
    world_call_deinit(&call);
    test_a_running_commit_is_not_resent(state);
}

TEST(test_a_burst_of_small_commits_crosses_once) {
    enum { COUNT = 12 };
    static struct world_call calls[COUNT];
    for (uint32_t i = 0; i < COUNT; i++) {
        start_commit(&calls[i], 3 + i, SMALL_SIZE);
    }
    start_commit(&call, 2, SMALL_SIZE);
    expect_success(4000, COUNT + 1);
    for (uint32_t i = 0; i < COUNT; i++) {
        world_call_deinit(&calls[i]);
    }
}

TEST(test_each_lost_request_is_resent_once) {
    slow.losses = 2;
    start_commit(&call, 2, SIZE);
    expect_success(9000, 3);
}

TEST(test_each_lost_result_is_resent_once) {
    slow.losses = 2;
    start_read();
    expect_success(9000, 3);
}

// Nobody tells the gateway of the election.
TEST(test_probes_find_the_next_leader) {
    world->cut = 1;
    start_commit(&call, 2, SIZE);
    expect_success(6000, 2);
}

TEST(test_an_unanswered_commit_stays_unknown) {
    slow.losses = UINT32_MAX;
    start_commit(&call, 2, SIZE);
    run_links(20001);
    assert_int_equal(call.status, STATUS_UNKNOWN_OUTCOME);
}

static void start_large_prepare(void) {
    const struct world_part part = {.id = 2,
                                    .attempt = 1,
                                    .begin = {1},
                                    .key = KEY("a"),
                                    .value = slice_make(value, sizeof(value))};
    world_prepare(world_node(world, GATEWAY), &call, &part, 60000);
}

// Regression: a prepare that took longer than clock.max_lead_ms to arrive was refused as skewed.
TEST(test_a_slow_prepare_crosses_once) {
    start_large_prepare();
    expect_success(9000, 1);
}

static struct env_queue no_connection(void *ctx, struct node_id peer, bool direct) {
    (void)peer;
    return empty_queue(ctx, (struct node_id){0}, direct);
}

// Regression: the copies that had waited for a connection were taken for a slow link.
TEST(test_a_large_prepare_survives_a_reconnection) {
    world_node(world, GATEWAY)->env.queue = no_connection;
    start_large_prepare();
    world_run(world, 5000);
    assert_true(slow.copies > 3);
    memset(slow.due_ns, 0, sizeof(slow.due_ns));
    world_node(world, GATEWAY)->env.send = network.send;
    expect_success(2000, slow.copies);
}
