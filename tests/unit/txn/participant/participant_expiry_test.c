// SPDX-License-Identifier: Apache-2.0
// Reads of keys that expire, through real replicas: rows, idle shards, and clocks that differ.
#include "dataplane/base/mark.h"
#include "tests/lib/test.h"
#include "tests/unit/txn/router/router_world.h"
#include "txn/command/command_versions.h"

#include <string.h>

enum { TTL_MS = 20000, GATEWAY = 4 };

static struct world *world;
static struct world_call call;
static struct hlc_ts expires;  // of the key "a"

static void finish(enum status expected) {
    for (uint32_t ms = 0; ms < 3000 && call.ended == 0; ms++) {
        world_run(world, 1);
    }
    assert_int_equal(call.ended, 1);
    assert_int_equal(call.status, expected);
}

static void put(uint64_t id, enum status expected) {
    const struct command_mutation mutation = {COMMAND_PUT, KEY("a"), SLICE_LITERAL("v"),
                                              .expiry = {COMMAND_EXPIRES_AFTER, .ttl_ms = TTL_MS}};
    world_commit(world_node(world, GATEWAY), &call, id, 3000,
                 &(struct command_commit){.mutation_count = 1, .mutations = &mutation});
    finish(expected);
}

static int setup(void **state) {
    (void)state;
    world = world_create_led();
    put(1, STATUS_OK);
    expires = hlc_add_us(call.certificate.timestamp, TTL_MS * UINT64_C(1000));
    return 0;
}

static int teardown(void **state) {
    (void)state;
    world_call_deinit(&call);
    world_destroy(world);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static struct codec_reader rows(void) {
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&call.result));
    return r;
}

static void start_read(struct command_snapshot snapshot) {
    world_call_deinit(&call);
    world_read(world_node(world, GATEWAY), &call, KEY("a"),
               &(struct command_read){.snapshot = snapshot});
}

static struct command_row read_row(struct command_snapshot snapshot) {
    struct command_row row;
    start_read(snapshot);
    finish(STATUS_OK);
    struct codec_reader r = rows();
    assert_int_equal(command_read_row_decode(&r, &row), STATUS_OK);
    return row;
}

static void start_scan(struct command_snapshot snapshot) {
    world_call_deinit(&call);
    world_scan(world_node(world, GATEWAY), &call,
               &(struct command_scan){snapshot, KEY("a"), KEY("b"), .row_limit = 10});
}

static struct command_row scan_row(struct command_snapshot snapshot) {
    struct command_row row;
    struct slice resume;
    bool more = false;
    start_scan(snapshot);
    finish(STATUS_OK);
    struct codec_reader r = rows();
    assert_int_equal(command_scan_row_decode(&r, &row, &more, &resume), STATUS_OK);
    return row;
}

// Returns the expiry of the newest version in the key's history; zero for an empty history.
static uint64_t newest_in_history(void) {
    struct command_version_row row = {0};
    bool end = false;
    bool more = false;
    world_call_deinit(&call);
    world_versions(world_node(world, GATEWAY), &call, KEY("a"), 5);
    finish(STATUS_OK);
    struct codec_reader r = rows();
    assert_int_equal(command_version_row_decode(&r, &row, &end, &more), STATUS_OK);
    return row.expires.v;
}

#define STRONG ((struct command_snapshot){.consistency = COMMAND_STRONG})
#define AT(ts) ((struct command_snapshot){COMMAND_AT, .at = {ts}})

TEST(test_rows_tell_the_expiry_and_end_exactly_there) {
    assert_int_equal(read_row(STRONG).expires.v, expires.v);
    assert_int_equal(scan_row(STRONG).expires.v, expires.v);
    assert_int_equal(mark_count("participant.met_expired"), 0);
    world_run(world, TTL_MS);
    assert_true(read_row(AT(expires.v - 1)).found);
    assert_true(scan_row(AT(expires.v - 1)).found);
    assert_false(scan_row(AT(expires.v)).found);
    const struct command_row gone = read_row(AT(expires.v));
    assert_false(gone.found);
    assert_int_equal(gone.version.v, expires.v);
}

TEST(test_a_strong_read_of_an_idle_shard_passes_the_expiry) {
    world_run(world, TTL_MS);
    assert_false(read_row(STRONG).found);
    assert_true(call.certificate.timestamp.v >= expires.v);
    assert_int_equal(mark_count("participant.met_expired"), 1);
}

TEST(test_a_strong_scan_of_an_idle_shard_passes_the_expiry) {
    world_run(world, TTL_MS);
    assert_false(scan_row(STRONG).found);
    assert_int_equal(mark_count("participant.met_expired"), 1);
}

// Goal: a gateway whose clock is behind names a snapshot below an expiry that was shown before.
TEST(test_an_expiry_before_first_contact_makes_a_snapshot_uncertain) {
    struct command_snapshot behind = {COMMAND_STRONG, .at = {expires.v - 2}};
    world_run(world, TTL_MS);
    assert_false(read_row(STRONG).found);
    start_read(behind);
    finish(STATUS_ABORTED_RETRY);
    assert_int_equal(call.uncertain.v, expires.v);
    start_scan(behind);
    finish(STATUS_ABORTED_RETRY);
    assert_int_equal(call.uncertain.v, expires.v);
    behind.contact.v = expires.v - 1;
    assert_true(read_row(behind).found);
    behind.contact = COMMAND_CONTACT_EXACT;
    assert_true(read_row(behind).found);
}

TEST(test_an_expired_key_stays_gone_when_clocks_go_back_and_its_leader_goes) {
    world_run(world, TTL_MS);
    assert_false(read_row(STRONG).found);
    for (uint32_t node = 1; node <= WORLD_NODES; node++) {
        world_node(world, node)->wall_offset_us -= TTL_MS * INT64_C(1000);
    }
    assert_false(read_row(STRONG).found);
    world->cut = 1;
    world_run(world, 10000);
    assert_false(read_row(STRONG).found);
}

TEST(test_history_has_an_expired_version_until_the_frontier_passes_it) {
    world_run(world, TTL_MS);
    assert_false(read_row(STRONG).found);
    world_run(world, 100);
    world_frontier(world, WORLD_LEFT, (struct hlc_ts){expires.v - 1});
    assert_int_equal(newest_in_history(), expires.v);
    world_frontier(world, WORLD_LEFT, expires);
    assert_int_equal(newest_in_history(), 0);
    assert_int_equal(read_row(STRONG).version.v, 0);
}
