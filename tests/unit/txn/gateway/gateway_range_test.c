// SPDX-License-Identifier: Apache-2.0
// How the snapshot of a range is chosen, over a router whose answers are the test's.
#include "tests/unit/txn/gateway/gateway_world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

struct pin {
    struct router_call call;  // first
    struct buf payload;
    struct world *world;
    struct hlc_ts chosen;
};

static void on_done(struct router_call *call, const struct router_result *result) {
    assert_int_equal(result->status, STATUS_OK);
    ((struct pin *)call)->chosen = result->certificate.timestamp;
}

// Asks for a range that ends where the third shard begins.
static void pin_start(struct pin *self, enum command_kind kind,
                      enum command_consistency consistency) {
    const struct command_scan scan = {
        {.consistency = consistency}, KEY("c"), KEY("p"), .row_limit = 9};
    struct codec_writer w;
    *self = (struct pin){.world = world_create(2, 2)};
    buf_init(&self->payload, 1024);
    codec_writer_init(&w, &self->payload);
    command_scan_encode(&w, &scan);
    self->call = (struct router_call){.kind = kind,
                                      .payload = buf_slice(&self->payload),
                                      .deadline_ns = UINT64_MAX - 1,
                                      .done = on_done};
    gateway_start(self->world->gateway, &self->call);
    assert_int_equal(self->world->call_count, 2);
}

static void reply(struct pin *self, struct shard_id shard, uint64_t clock) {
    struct router_call *call = world_find(self->world, COMMAND_SCAN, shard);
    struct command_scan scan;
    assert_non_null(call);
    assert_int_equal(command_scan_decode(call->payload, &scan), STATUS_OK);
    assert_true(slice_equal(scan.end, shard.v == WORLD_A.v ? KEY("g") : KEY("p")));
    assert_int_equal(scan.snapshot.contact.v, 0);
    const struct router_result result = {
        .certificate = {.method = COMMAND_METHOD_LEASE, .timestamp = {clock}}, .contact = {clock}};
    world_end(self->world, call, &result);
    world_advance(self->world, 1);
}

static void pin_end(struct pin *self, uint64_t wanted) {
    assert_int_equal(self->chosen.v, wanted);
    world_destroy(self->world);
    buf_deinit(&self->payload);
}

// What a leader resolves while it waits may lie above the clock that it had at first.
static void test_range_is_read_at_the_largest_clock_after_the_wait(void **state) {
    (void)state;
    struct pin pin;
    pin_start(&pin, COMMAND_PIN, COMMAND_STRONG);
    const uint64_t own = pin.world->hlc.last.v;
    reply(&pin, WORLD_A, own + 10);
    reply(&pin, WORLD_B, own + 20);
    reply(&pin, WORLD_A, own + 900);
    reply(&pin, WORLD_B, own + 30);
    pin_end(&pin, own + 900);
}

static void test_range_of_any_replica_is_read_where_all_have_closed(void **state) {
    (void)state;
    struct pin pin;
    pin_start(&pin, COMMAND_PIN, COMMAND_ANY);
    reply(&pin, WORLD_A, 70);
    reply(&pin, WORLD_B, 50);
    pin_end(&pin, 50);
}

static void reply_count(struct pin *self, struct shard_id shard, struct slice resume) {
    struct router_call *call = world_find(self->world, COMMAND_COUNT_ROWS, shard);
    assert_non_null(call);
    struct buf page;
    buf_init(&page, 1024);
    struct codec_writer w = codec_rewrite(&page);
    codec_put_varint(&w, 1);
    command_scan_end_encode(&w, resume.size > 0, resume);
    world_end(self->world, call, &(struct router_result){.payload = buf_slice(&page)});
    world_advance(self->world, 0);
    buf_deinit(&page);
}

static void test_count_continues_at_once_after_waiting_for_a_page(void **state) {
    (void)state;
    struct pin pin;
    pin_start(&pin, COMMAND_COUNT_ROWS, COMMAND_ANY);
    reply(&pin, WORLD_A, 70);
    reply(&pin, WORLD_B, 50);
    reply_count(&pin, WORLD_A, KEY("d"));
    reply_count(&pin, WORLD_B, SLICE_EMPTY);
    reply_count(&pin, WORLD_A, SLICE_EMPTY);
    pin_end(&pin, 50);
}

// Regression: it paused for a millisecond after every four pages.
static void test_count_yields_for_one_turn_after_local_pages(void **state) {
    (void)state;
    struct pin pin;
    struct buf page;
    pin_start(&pin, COMMAND_COUNT_ROWS, COMMAND_ANY);
    struct world *world = pin.world;
    reply(&pin, WORLD_A, 70);
    reply(&pin, WORLD_B, 50);
    reply_count(&pin, WORLD_B, SLICE_EMPTY);
    buf_init(&page, 1024);
    struct codec_writer w = codec_rewrite(&page);
    codec_put_varint(&w, 1);
    command_scan_end_encode(&w, true, KEY("e"));
    const struct router_result result = {.payload = buf_slice(&page)};
    world->at_once = &result;
    reply_count(&pin, WORLD_A, KEY("d"));
    world->at_once = NULL;

    assert_int_equal(gateway_deadline_ns(world->gateway), world->now_ns + 1);
    world->now_ns++;
    (void)gateway_turn(world->gateway);
    assert_int_equal(world->call_count, 0);
    gateway_on_time(world->gateway);
    reply_count(&pin, WORLD_A, SLICE_EMPTY);
    buf_deinit(&page);
    pin_end(&pin, 50);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_range_is_read_at_the_largest_clock_after_the_wait),
        cmocka_unit_test(test_range_of_any_replica_is_read_where_all_have_closed),
        cmocka_unit_test(test_count_continues_at_once_after_waiting_for_a_page),
        cmocka_unit_test(test_count_yields_for_one_turn_after_local_pages),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
