// SPDX-License-Identifier: Apache-2.0
// What a strict keyspace costs beside an ordinary one, in messages and virtual time. In both, node
// 1 leads the first shard and node 2 the other one. Node 3 leads nothing, and may be far away.
#include "controlplane/catalog/catalog_orders.h"
#include "controlplane/catalog/catalog_settings.h"
#include "dataplane/base/mark.h"
#include "dataplane/obs/log.h"
#include "tests/lib/test.h"
#include "tests/sim/merge_fixture.h"
#include "txn/router/router.h"

struct keys {
    struct slice low;
    struct slice high;
};

#define ORDINARY ((struct keys){SLICE_LITERAL("\0\0\0\1a"), SLICE_LITERAL("\0\0\0\1\xf0")})
#define STRICT   ((struct keys){SLICE_LITERAL("\x12\0\0\2a"), SLICE_LITERAL("\x12\0\0\2\xf0")})
#define SINGLE   SLICE_LITERAL("\x12\0\0\3a")

enum { STRICT_LEFT = THIRD, STRICT_RIGHT, SINGLE_SHARD, RECORDS_LEFT, RECORDS_RIGHT };
enum { FAR_MS = 60, SYNC_MS = 20 };

static uint64_t calls_of(uint32_t node) {
    return router_stats(node_core_router(fleet->nodes[node].core)).calls;
}

static uint64_t now_ms(void) {
    return fleet->now_ns / MS;
}

static void scan(struct slice start) {
    struct codec_writer w = fleet_writer(fleet);
    command_scan_encode(&w, &(struct command_scan){.start = start, .row_limit = 1});
    assert_int_equal(fleet_call(fleet, 3, COMMAND_SCAN, start), STATUS_OK);
}

TEST(test_one_shard_needs_no_tick) {
    const uint64_t at_leader = calls_of(1);
    const uint64_t at_gateway = calls_of(3);
    assert_int_equal(fleet_put(fleet, 3, SINGLE, 7), STATUS_OK);
    assert_int_equal(fleet_get(fleet, 3, SINGLE), 7);
    scan(SINGLE);
    assert_int_equal(calls_of(3), at_gateway + 3);
    assert_int_equal(calls_of(1), at_leader);
}

enum call { PUT_LOW, PUT_HIGH, PUT_BOTH, GET_LOW, GET_HIGH, CALL_COUNT };

static uint64_t duration_ms(enum call call, struct keys keys) {
    // Both shards are in use, so neither has to renew its ceiling first.
    assert_int_equal(fleet_put(fleet, 1, keys.low, 1), STATUS_OK);
    assert_int_equal(fleet_put(fleet, 2, keys.high, 1), STATUS_OK);
    const uint64_t began = now_ms();
    const struct slice key = call == PUT_LOW || call == GET_LOW ? keys.low : keys.high;
    if (call == PUT_BOTH) {
        assert_int_equal(fleet_put_pair(fleet, 3, keys.low, keys.high, SLICE_EMPTY), STATUS_OK);
    } else if (call < PUT_BOTH) {
        assert_int_equal(fleet_put(fleet, 3, key, 2), STATUS_OK);
    } else {
        assert_int_equal(fleet_get(fleet, 3, key), 1);
    }
    const uint64_t took = now_ms() - began;
    fleet_run(fleet, SECOND);
    return took;
}

TEST(test_a_far_gateway_makes_no_extra_round_trip) {
    fleet->nodes[3].delay_ms = FAR_MS;
    fleet_run(fleet, 5 * SECOND);
    for (enum call call = 0; call < CALL_COUNT; call++) {
        const uint64_t ordinary = duration_ms(call, ORDINARY);
        assert_in_range(ordinary, FAR_MS, 2 * FAR_MS);
        assert_in_range(duration_ms(call, STRICT), FAR_MS, ordinary + FAR_MS / 2);
    }
}

struct writer {
    struct router_call call;
    struct buf payload;
    uint32_t node;
    bool is_running;
};

static void on_written(struct router_call *call, const struct router_result *result) {
    (void)result;
    ((struct writer *)call)->is_running = false;
}

static void start_write(struct writer *self, struct slice key) {
    const struct command_mutation put = {.kind = COMMAND_PUT, .key = key};
    struct command_commit commit = {.mutation_count = 1, .mutations = &put};
    codec_store_u64(commit.txn.v, ++fleet->txn_count);
    struct codec_writer w = codec_rewrite(&self->payload);
    command_commit_encode(&w, &commit);
    self->call = (struct router_call){COMMAND_COMMIT, key, .payload = buf_slice(&self->payload),
                                      .deadline_ns = fleet->now_ns + 5000 * MS, .done = on_written};
    self->is_running = true;
    fleet->nodes[self->node].touched = true;
    gateway_start(node_core_gateway(fleet->nodes[self->node].core), &self->call);
}

static void on_scanned(struct router_call *call, const struct router_result *result) {
    assert_int_equal(result->status, STATUS_OK);
    on_written(call, result);
}

// Returns how long a scan takes while both shards always have writes in flight.
static uint64_t scan_under_writes_ms(struct slice start) {
    enum { WRITERS = 800, WRITE_EVERY_MS = 10, LEAD_IN_MS = 1000 };
    static struct writer writers[WRITERS];
    struct writer scanner = {.node = 3};
    struct codec_writer w = fleet_writer(fleet);
    command_scan_encode(&w, &(struct command_scan){.start = start, .row_limit = 1});
    uint32_t count = 0;
    uint64_t ms = 0;
    for (; ms <= LEAD_IN_MS || scanner.is_running; ms += WRITE_EVERY_MS) {
        for (uint32_t node = 1; node <= 2; node++) {
            assert_in_range(count, 0, WRITERS - 1);
            writers[count] = (struct writer){.node = node};
            buf_init(&writers[count].payload, 256);
            start_write(&writers[count++], node == 1 ? STRICT.low : STRICT.high);
        }
        if (ms == LEAD_IN_MS) {
            scanner.is_running = true;
            scanner.call =
                (struct router_call){COMMAND_SCAN, start, .payload = buf_slice(&fleet->payload),
                                     .deadline_ns = fleet->now_ns + 5000 * MS, .done = on_scanned};
            gateway_start(node_core_gateway(fleet->nodes[3].core), &scanner.call);
        }
        fleet_run(fleet, WRITE_EVERY_MS);
    }
    fleet_run(fleet, 6 * SECOND);
    for (uint32_t i = 0; i < count; i++) {
        buf_deinit(&writers[i].payload);
    }
    return ms - LEAD_IN_MS;
}

// Regression: a waiting read took a new floor each time, which was always above a write in flight.
TEST(test_a_scan_waits_only_for_earlier_writes) {
    assert_in_range(scan_under_writes_ms(STRICT.low), 0, 4 * SYNC_MS);
    assert_in_range(scan_under_writes_ms(STRICT.high), 0, 4 * SYNC_MS);
}

// These writes take longer than an attempt may wait.
TEST(test_a_scan_keeps_its_floor_on_slow_disks) {
    for (uint32_t node = 1; node <= 3; node++) {
        fleet->nodes[node].sync_ms = 300;
    }
    assert_in_range(scan_under_writes_ms(STRICT.low), 0, 2000);
    assert_in_range(scan_under_writes_ms(STRICT.high), 0, 2000);
    assert_int_not_equal(mark_count("gateway.strict.floor_taken_back"), 0);
}

static void create(const struct catalog_create_keyspace *command) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_create_keyspace_encode(&w, command);
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
}

// Regression: each attempt began a new tick, and gave up on it before the response could arrive.
// These calls need a quorum for their floor, so the tick crosses the slow link twice.
TEST(test_calls_succeed_when_a_tick_outlasts_an_attempt) {
    const struct keys records = {SLICE_LITERAL("\x13\0\0\4a"), SLICE_LITERAL("\x13\0\0\4\xf0")};
    const struct command_snapshot read_index = {.consistency = COMMAND_STRONG_READ_INDEX};
    create(&(struct catalog_create_keyspace){"etcd", .shard_count = 2, .mode = SHARD_RECORD_TAG});
    fleet_run(fleet, 2 * SECOND);
    lead(RECORDS_LEFT, 1);
    lead(RECORDS_RIGHT, 2);
    assert_int_equal(fleet_put(fleet, 3, STRICT.high, 7), STATUS_OK);
    fleet->nodes[1].delay_ms = 300;
    fleet_run(fleet, 5 * SECOND);
    const uint64_t before = mark_count("gateway.strict.floor_taken_back");

    assert_int_equal(fleet_put(fleet, 3, records.high, 8), STATUS_OK);
    assert_int_equal(fleet_put_pair(fleet, 3, records.low, records.high, SLICE_EMPTY), STATUS_OK);
    struct codec_writer w = fleet_writer(fleet);
    command_scan_encode(
        &w, &(struct command_scan){.snapshot = read_index, .start = STRICT.high, .row_limit = 1});
    assert_int_equal(fleet_call(fleet, 3, COMMAND_SCAN, STRICT.high), STATUS_OK);
    assert_int_equal(mark_count("gateway.strict.floor_taken_back"), before + 3);
}

static uint64_t term_of(uint64_t shard) {
    return frontiers(2, shard).term;
}

// The other shard resumes as soon as the first has a leader again.
TEST(test_losing_the_first_leader_costs_one_election) {
    const uint64_t first_term = term_of(STRICT_LEFT);
    const uint64_t other_term = term_of(STRICT_RIGHT);
    assert_int_equal(fleet_put(fleet, 3, STRICT.low, 1), STATUS_OK);
    fleet_stop(fleet, 1);
    assert_int_equal(fleet_put(fleet, 3, STRICT.high, 2), STATUS_OK);
    const uint64_t resumed = now_ms();
    assert_int_equal(term_of(STRICT_LEFT), first_term + 1);
    assert_int_equal(term_of(STRICT_RIGHT), other_term);
    const uint32_t leader = frontiers(2, STRICT_LEFT).leader.v;
    // The new leader's first entry carries the time of its election.
    const uint64_t elected_us = hlc_wall_us(frontiers(leader, STRICT_LEFT).ceiling) - 400000;
    assert_in_range(fleet_true_time_us(fleet) - elected_us, 0, 8 * SYNC_MS * 1000);
    assert_int_equal(fleet_get(fleet, 3, STRICT.high), 2);
    assert_in_range(now_ms() - resumed, 0, 2 * SYNC_MS);
}

static int setup_keyspaces(void **state) {
    (void)state;
    fleet = fleet_create(3);
    struct codec_writer w = fleet_writer(fleet);
    catalog_set_encode(
        &w, &(struct catalog_set){2, {{CATALOG_KEY_LEADERS, 0}, {CATALOG_KEY_BALANCE, 0}}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    create(&(struct catalog_create_keyspace){"ordinary", .shard_count = 2});
    create(&(struct catalog_create_keyspace){"strict", .shard_count = 2, .mode = SHARD_STRICT_TAG});
    create(&(struct catalog_create_keyspace){"single", .shard_count = 1, .mode = SHARD_STRICT_TAG});
    fleet_run(fleet, 2 * SECOND);
    lead(LEFT, 1);
    lead(RIGHT, 2);
    lead(STRICT_LEFT, 1);
    lead(STRICT_RIGHT, 2);
    lead(SINGLE_SHARD, 1);
    for (uint32_t node = 1; node <= 3; node++) {
        fleet->nodes[node].sync_ms = SYNC_MS;
    }
    fleet_run(fleet, 2 * SECOND);
    return 0;
}

TEST_FIXTURE(setup_keyspaces, teardown);

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
