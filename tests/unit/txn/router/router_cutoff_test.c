// SPDX-License-Identifier: Apache-2.0
// Cutoffs and assumptions, through real routers and leaders.
#include "tests/lib/test.h"
#include "tests/unit/txn/router/router_world.h"
#include "txn/command/command_completion.h"
#include "txn/command/command_fence.h"

static struct world *world;
static struct buf payload;

static int setup(void **state) {
    (void)state;
    world = world_create_led();
    buf_init(&payload, 1 << 16);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    world_destroy(world);
    buf_deinit(&payload);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static struct hlc_ts leader_clock(void) {
    const struct world_node *leader = world_node(world, 1);
    return hlc_peek(&leader->hlc, env_wall_us(&leader->env));
}

static void raise_cutoff(struct world_call *call, struct hlc_ts cutoff) {
    struct codec_writer w = codec_rewrite(&payload);
    command_fence_order_encode(&w,
                               &(struct command_fence_order){COMMAND_FENCE_CUTOFF, .at = cutoff});
    world_send(world_node(world, 4), call, COMMAND_RETAIN, KEY("a"), buf_slice(&payload));
    world_run(world, 300);
}

static void expect_end(struct world_call *call, enum status expected) {
    assert_int_equal(call->ended, 1);
    assert_int_equal(call->status, expected);
    world_call_deinit(call);
}

TEST(test_a_leader_takes_a_cutoff_without_following_it) {
    struct world_call call;
    const struct hlc_ts cutoff = hlc_add_us(leader_clock(), COMMAND_CUTOFF_LEAD_US);
    raise_cutoff(&call, cutoff);
    expect_end(&call, STATUS_OK);
    assert_true(hlc_before(leader_clock(), cutoff));
    raise_cutoff(&call, hlc_add_us(cutoff, 10 * COMMAND_CUTOFF_LEAD_US));
    expect_end(&call, STATUS_FAILED_PRECONDITION);
    assert_int_equal(apply_fence(world_node(world, 3)->apply, WORLD_LEFT)->cutoff.v, cutoff.v);
}

TEST(test_an_order_is_answered_once_an_earlier_prepare_is_resolved) {
    const struct world_part change = {1, 1, leader_clock(), KEY("\2users\0\2schema\0"),
                                      .value = SLICE_LITERAL("{}")};
    struct world_call call;
    struct world_call order;
    static const uint32_t before_upgrade = CLUSTER_VERSION_COLLECTIONS - 1;
    world_node(world, 1)->env.cluster_version = &before_upgrade;
    world_prepare(world_node(world, 1), &call, &change, 1000);
    world_run(world, 50);
    expect_end(&call, STATUS_OK);
    world_node(world, 1)->env.cluster_version = NULL;
    raise_cutoff(&order, HLC_ZERO);
    assert_int_equal(order.ended, 0);
    const struct hlc_ts committed = hlc_add_us(leader_clock(), 1000000);
    world_resolve(world_node(world, 1), &call, &change, COMMAND_DECIDE_COMMIT, committed);
    world_run(world, 300);
    expect_end(&call, STATUS_OK);
    assert_true(hlc_before(committed, order.certificate.timestamp));
    expect_end(&order, STATUS_OK);
}

static bool lose_first_request(struct world *self, const struct world_letter *letter) {
    return letter->type == PEER_REQUEST && self->lost == 0;
}

// Returns whether a copy of a commit whose assumption has failed may still be applied.
static bool may_still_apply(void) {
    const struct command_condition exists = {COMMAND_EXISTS, .key = KEY("a")};
    struct codec_writer w = codec_rewrite(&payload);
    command_completion_encode(&w, &(struct command_completion){.assumption_count = 1});
    command_commit_encode(
        &w, &(struct command_commit){world_txn_id(1), .condition_count = 1, .conditions = &exists});
    struct world_call call;
    world_send(world_node(world, 4), &call, COMMAND_COMMIT, KEY("a"), buf_slice(&payload));
    world_run(world, 2000);
    const bool maybe_applied = call.call.maybe_applied;
    expect_end(&call, STATUS_ABORTED_RETRY);
    return maybe_applied;
}

TEST(test_a_failed_assumption_is_not_final_after_an_unanswered_copy) {
    assert_false(may_still_apply());
    world->lose = lose_first_request;
    assert_true(may_still_apply());
}
