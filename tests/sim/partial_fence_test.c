// SPDX-License-Identifier: Apache-2.0
// A keyspace of which an interrupted restore has fenced only the first shard.
#include "dataplane/obs/log.h"
#include "tests/sim/fleet.h"
#include "txn/command/command_retain.h"
#include "txn/watch/watch.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define LOW  SLICE_LITERAL("\0\0\0\1a")
#define HIGH SLICE_LITERAL("\0\0\0\1\xf0")  // in the second shard
enum { SETTLE_MS = 2000, SECOND_NS = 1000000000 };

static struct fleet *fleet;

static struct node_core *core(void) {
    fleet->nodes[1].touched = true;
    return fleet->nodes[1].core;
}

static struct hlc_ts now(void) {
    return hlc_from_wall(fleet_true_time_us(fleet));
}

static void expect_success(struct router_call *call, const struct router_result *result) {
    (void)call;
    assert_int_equal(result->status, STATUS_OK);
}

static void send_order(struct slice key) {
    struct router_call call = {COMMAND_RETAIN, key, .payload = buf_slice(&fleet->payload),
                               .deadline_ns = fleet->now_ns + SECOND_NS, .done = expect_success};
    router_start(node_core_router(core()), &call);
    fleet_run(fleet, SETTLE_MS);
}

static void fence_first_shard(enum command_fence_action action) {
    struct codec_writer w = fleet_writer(fleet);
    command_fence_order_encode(
        &w, &(struct command_fence_order){action, {7, 1}, now(), .decision = COMMAND_FENCE_ABORT});
    send_order(LOW);
}

static void collect_second_shard(void) {
    struct codec_writer w = fleet_writer(fleet);
    command_retain_encode(&w, &(struct command_retain){COMMAND_RETAIN_FRONTIER, .at = now()});
    send_order(HIGH);  // closes the timestamp
    send_order(HIGH);
}

static void ignore(void *ctx) {
    (void)ctx;
}

// Regression: it ended as too old, although it had asked for no history.
static void test_a_watch_from_now_waits_for_a_partial_fence(void **state) {
    (void)state;
    fleet = fleet_create(1);
    assert_int_equal(fleet_keyspace(fleet, "t", 2), STATUS_OK);
    fleet_run(fleet, SETTLE_MS);
    fence_first_shard(COMMAND_FENCE_RAISE);
    collect_second_shard();
    const struct watch *watch =
        watch_open(node_core_watches(core()),
                   &(struct watch_config){LOW, HIGH, .interval_ns = SECOND_NS, .wake = ignore});
    fleet_run(fleet, SETTLE_MS);
    assert_false(watch_is_too_old(watch));
    assert_int_equal(watch_origin(watch).v, 0);

    fence_first_shard(COMMAND_FENCE_FREEZE);
    fence_first_shard(COMMAND_FENCE_LIFT);
    assert_false(watch_is_too_old(watch));
    assert_int_not_equal(watch_origin(watch).v, 0);
    fleet_destroy(fleet);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_watch_from_now_waits_for_a_partial_fence),
    };
    log_set_level(LOG_LEVEL_ERROR);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
