// SPDX-License-Identifier: Apache-2.0
// A keyspace of which an interrupted restore has fenced only the first shard.
#include "dataplane/obs/log.h"
#include "dataplane/shard/shard_keyspace.h"
#include "tests/lib/test.h"
#include "tests/sim/fleet.h"
#include "txn/command/command_retain.h"
#include "txn/watch/watch.h"

#define LOW  slice_make((uint8_t[]){mode, 0, 0, 1, 'a'}, 5)
#define HIGH slice_make((uint8_t[]){mode, 0, 0, 1, 0xf0}, 5)  // in the second shard
enum { SETTLE_MS = 2000, SECOND_NS = 1000000000 };

static struct fleet *fleet;
static uint8_t mode;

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

static void begin_restore(uint8_t tag) {
    mode = tag;
    fleet = fleet_create(1);
    struct codec_writer w = fleet_writer(fleet);
    catalog_create_keyspace_encode(
        &w, &(struct catalog_create_keyspace){"t", .shard_count = 2, .mode = mode});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    fleet_run(fleet, SETTLE_MS);
    fence_first_shard(COMMAND_FENCE_RAISE);
}

static void assert_watch_waits(struct hlc_ts origin_min) {
    const struct watch *watch =
        watch_open(node_core_watches(core()),
                   &(struct watch_config){LOW, HIGH, .interval_ns = SECOND_NS, .wake = ignore});
    fleet_run(fleet, SETTLE_MS);
    assert_false(watch_is_too_old(watch));
    assert_int_equal(watch_origin(watch).v, 0);

    fence_first_shard(COMMAND_FENCE_FREEZE);
    fence_first_shard(COMMAND_FENCE_LIFT);
    assert_false(watch_is_too_old(watch));
    assert_in_range(watch_origin(watch).v, origin_min.v, UINT64_MAX);
    fleet_destroy(fleet);
}

// Regression: it ended as too old, although it had asked for no history.
TEST(test_a_watch_from_now_waits_for_a_partial_fence) {
    begin_restore(0);
    collect_second_shard();
    assert_watch_waits(now());
}

// Regression: it started at the fence, before a commit that had been acknowledged.
TEST(test_a_strict_watch_waits_for_a_restore) {
    begin_restore(SHARD_STRICT_TAG);
    const struct hlc_ts sent = now();
    assert_int_equal(fleet_put(fleet, 1, HIGH, 1), STATUS_OK);
    assert_watch_waits(sent);
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
