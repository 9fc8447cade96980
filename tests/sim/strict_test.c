// SPDX-License-Identifier: Apache-2.0
// The rules of docs/internals/protocols/strict-keyspaces.md on simulated nodes. Node 1 leads the
// first shard, and node 2 the other one.
#include "controlplane/catalog/catalog_orders.h"
#include "controlplane/catalog/catalog_settings.h"
#include "dataplane/obs/log.h"
#include "tests/lib/test.h"
#include "tests/sim/merge_fixture.h"
#include "tests/sim/real_time.h"
#include "txn/command/command_records.h"
#include "txn/command/command_retain.h"
#include "txn/command/command_versions.h"
#include "txn/gateway/gateway_strict.h"
#include "txn/subscription/subscription.h"

#include <stddef.h>
#include <stdio.h>
#include <string.h>

#undef KEY
#define KEY(text) SLICE_LITERAL("\x12\0\0\1" text)
#define CALL_NS   (2000 * MS)
enum { KEYSPACE = SHARD_STRICT_TAG << 24 | 1, TOPIC = 1, AHEAD_US = 150000 };

static struct {
    bool has_ended;
    enum status status;
    struct hlc_ts timestamp;
    char detail[GATEWAY_TEXT_SIZE];
} answer;
static struct router_call call;
static struct txn_id txn;  // of the latest commit

static struct node_core *core(uint32_t node) {
    fleet->nodes[node].touched = true;
    return fleet->nodes[node].core;
}

static struct gateway *gateway(uint32_t node) {
    return node_core_gateway(core(node));
}

static struct hlc_ts clock_of(uint32_t node) {
    return hlc_peek(node_core_hlc(core(node)), fleet_true_time_us(fleet));
}

// --- Ticks ---

static void on_tick(struct gateway_tick *tick, const struct router_result *result) {
    assert_int_equal(result->status == STATUS_OK, tick->mark.v != 0);
}

static struct gateway_tick new_tick(void) {
    return (struct gateway_tick){KEYSPACE, .deadline_ns = fleet->now_ns + CALL_NS, .done = on_tick};
}

// Returns zero if the tick fails.
static uint64_t mark_of(const struct gateway_tick *tick) {
    AWAIT(!gateway_tick_is_waiting(tick))
    return tick->mark.v;
}

static uint64_t floor_at(uint32_t node) {
    struct gateway_tick tick = new_tick();
    gateway_floor(gateway(node), &tick);
    assert_int_not_equal(mark_of(&tick), 0);
    return tick.mark.v;
}

static void renew_ceiling(void) {
    fleet_run(fleet, SECOND);
    (void)floor_at(1);
    fleet_run(fleet, 20);
}

// Publishes a timestamp that no other clock has reached. That takes the leader a single turn.
static uint64_t publish_ahead(void) {
    struct gateway_tick tick = new_tick();
    const struct hlc_ts ahead = hlc_add_us(clock_of(1), AHEAD_US);
    gateway_publish(gateway(1), &tick, ahead);
    node_core_turn(core(1));
    assert_int_equal(tick.mark.v, ahead.v);
    return ahead.v;
}

// --- Calls to the second shard ---

static void on_answer(struct router_call *ended, const struct router_result *result) {
    assert_ptr_equal(ended, &call);
    assert_false(answer.has_ended);
    answer.has_ended = true;
    answer.status = result->status;
    answer.timestamp = result->certificate.timestamp;
    (void)snprintf(answer.detail, sizeof(answer.detail), "%.*s", (int)result->detail.size,
                   result->detail.size > 0 ? (const char *)result->detail.data : "");
}

static void ignore_answer(struct router_call *ended, const struct router_result *result) {
    (void)ended;
    (void)result;
}

static void prepare(enum command_kind kind) {
    call =
        (struct router_call){kind, HIGH, .payload = buf_slice(&fleet->payload), .done = on_answer};
}

static void prepare_commit(struct command_commit commit, struct command_mutation mutation) {
    struct codec_writer w = fleet_writer(fleet);
    codec_store_u64(txn.v, ++fleet->txn_count);
    mutation.key = HIGH;
    commit.txn = txn;
    commit.mutation_count = 1;
    commit.mutations = &mutation;
    command_commit_encode(&w, &commit);
    prepare(COMMAND_COMMIT);
}

static void prepare_write(enum command_mutation_kind kind) {
    prepare_commit((struct command_commit){0}, (struct command_mutation){.kind = kind});
}

static void prepare_read(enum command_kind kind, struct command_snapshot snapshot) {
    struct codec_writer w = fleet_writer(fleet);
    const struct slice key = HIGH;
    if (kind == COMMAND_READ) {
        command_read_encode(&w, &(struct command_read){snapshot, 1, &key});
    } else {
        command_scan_encode(&w, &(struct command_scan){snapshot, key, .row_limit = 1});
    }
    prepare(kind);
    if (kind == COMMAND_COUNT_ROWS) { call.key = SLICE_EMPTY; }
}

static void prepare_get(enum command_consistency consistency) {
    prepare_read(COMMAND_READ, (struct command_snapshot){.consistency = consistency});
}

static void start(uint32_t node) {
    answer.has_ended = false;
    call.deadline_ns = fleet->now_ns + CALL_NS;
    gateway_start(gateway(node), &call);
}

static uint64_t expect(uint32_t node, enum status status) {
    start(node);
    AWAIT(answer.has_ended)
    assert_int_equal(answer.status, status);
    return answer.timestamp.v;
}

// Commits like a gateway that dies before it publishes.
static uint64_t abandon(void) {
    call.skips_publication = true;
    const uint64_t commit = expect(2, STATUS_OK);
    call.skips_publication = false;
    assert_true(floor_at(1) < commit);
    return commit;
}

static uint64_t abandon_write(enum command_mutation_kind kind) {
    prepare_write(kind);
    return abandon();
}

static void expect_publication(enum status status, uint64_t timestamp) {
    (void)expect(3, status);
    assert_true(floor_at(1) >= timestamp);
}

static void expect_floor(void) {
    renew_ceiling();
    fleet->nodes[1].delay_ms = 20;
    const uint64_t mark = publish_ahead();
    assert_true(expect(2, STATUS_OK) >= mark);
    fleet->nodes[1].delay_ms = 0;
}

static void lose_first_shard(void) {
    fleet->nodes[2].deaf_to_shard = fleet->nodes[3].deaf_to_shard = LEFT;
    fleet_stop(fleet, 1);
}

static void regain_first_shard(void) {
    fleet->nodes[2].deaf_to_shard = fleet->nodes[3].deaf_to_shard = 0;
    fleet_start(fleet, 1);
}

// --- Floors ---

TEST(test_strong_calls_take_a_floor) {
    prepare_write(COMMAND_PUT);
    expect_floor();
    prepare_get(COMMAND_STRONG);
    expect_floor();
    call.publishes = true;
    expect_floor();
    prepare_read(COMMAND_COUNT_ROWS, (struct command_snapshot){0});
    expect_floor();
    struct codec_writer w = fleet_writer(fleet);
    command_retain_encode(
        &w, &(struct command_retain){COMMAND_RETAIN_PIN, clock_of(2), 1, .ttl_us = 1000000});
    prepare(COMMAND_RETAIN);
    expect_floor();
    w = fleet_writer(fleet);
    command_versions_encode(&w, &(struct command_versions){.key = HIGH, .limit = 1});
    prepare(COMMAND_VERSIONS);
    expect_floor();
}

// Returns a watermark above a write of HIGH that node 2 cannot commit yet.
static uint64_t publish_above_write_in_flight(void) {
    static struct router_call write;
    static uint8_t payload[128];
    renew_ceiling();
    assert_int_equal(fleet_put(fleet, 2, HIGH, 1), STATUS_OK);
    fleet->nodes[1].deaf_to_shard = fleet->nodes[3].deaf_to_shard = RIGHT;
    prepare_write(COMMAND_PUT);
    assert_in_range(call.payload.size, 1, sizeof(payload));
    memcpy(payload, call.payload.data, call.payload.size);
    write = (struct router_call){COMMAND_COMMIT, HIGH,
                                 .payload = slice_make(payload, call.payload.size),
                                 .deadline_ns = fleet->now_ns + CALL_NS, .done = ignore_answer};
    gateway_start(gateway(2), &write);
    fleet_run(fleet, 40);
    const uint64_t mark = floor_at(1);
    assert_true(mark > frontiers(2, RIGHT).closed.v);
    return mark;
}

TEST(test_a_read_passes_only_writes_of_other_keys) {
    const uint64_t mark = publish_above_write_in_flight();
    const struct slice other = KEY("\xf1");
    struct codec_writer w = fleet_writer(fleet);
    command_read_encode(&w, &(struct command_read){.key_count = 1, .keys = &other});
    prepare(COMMAND_READ);
    call.key = other;
    assert_int_equal(expect(3, STATUS_OK), mark);
    prepare_get(COMMAND_STRONG);
    start(3);
    fleet_run(fleet, 100);
    assert_false(answer.has_ended);
    fleet->nodes[1].deaf_to_shard = fleet->nodes[3].deaf_to_shard = 0;
    AWAIT(answer.has_ended)
    assert_true(answer.timestamp.v >= mark);
}

// The first shard's own leader gives the floor, also for another shard that its node leads.
TEST(test_floors_without_a_tick) {
    lead(RIGHT, 1);
    const struct slice keys[] = {LOW, HIGH};
    for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++) {
        renew_ceiling();
        const uint64_t mark = publish_ahead();
        struct codec_writer w = fleet_writer(fleet);
        command_read_encode(&w, &(struct command_read){.key_count = 1, .keys = &keys[i]});
        prepare(COMMAND_READ);
        call.key = keys[i];
        assert_true(expect(3, STATUS_OK) >= mark);
    }
}

TEST(test_export_keeps_its_own_time) {
    struct codec_writer w = fleet_writer(fleet);
    const struct hlc_ts at = {floor_at(1)};
    command_retain_encode(&w,
                          &(struct command_retain){COMMAND_RETAIN_PIN, .id = 1, .ttl_us = 9000000,
                                                   .effects = true, .at = at});
    prepare(COMMAND_RETAIN);
    const struct command_export export = {.at = {expect(3, STATUS_OK)}};
    assert_int_equal(fleet_put(fleet, 1, HIGH, 2), STATUS_OK);
    w = fleet_writer(fleet);
    command_export_encode(&w, &export);
    prepare(COMMAND_EXPORT);
    (void)expect(3, STATUS_OK);
}

TEST(test_floor_ignores_an_earlier_tick) {
    renew_ceiling();
    struct gateway_tick early = new_tick();
    struct gateway_tick late = new_tick();
    fleet->nodes[1].delay_ms = 50;
    gateway_floor(gateway(3), &early);
    fleet_run(fleet, 20);
    const uint64_t mark = publish_ahead();
    gateway_floor(gateway(3), &late);
    assert_true(mark_of(&early) < mark);
    assert_int_equal(mark_of(&late), mark);
}

TEST(test_waits_of_a_turn_share_a_tick) {
    struct gateway_tick ticks[] = {new_tick(), new_tick(), new_tick()};
    const uint64_t calls = router_stats(node_core_router(core(3))).calls;
    const struct hlc_ts now = clock_of(3);
    gateway_floor(gateway(3), &ticks[0]);
    gateway_floor(gateway(3), &ticks[1]);
    gateway_publish(gateway(3), &ticks[2], now);
    gateway_tick_cancel(&ticks[1]);
    assert_int_equal(mark_of(&ticks[0]), now.v);
    assert_int_equal(mark_of(&ticks[1]), 0);
    assert_int_equal(mark_of(&ticks[2]), now.v);
    assert_int_equal(router_stats(node_core_router(core(3))).calls, calls + 1);
}

TEST(test_floor_needs_confirmed_leadership) {
    struct gateway_tick tick = new_tick();
    tick.read_index = true;
    fleet->nodes[1].side = 1;
    gateway_floor(gateway(1), &tick);
    (void)floor_at(1);  // the lease still holds
    assert_int_equal(mark_of(&tick), 0);
}

// --- Publication ---

TEST(test_outcomes_are_published) {
    prepare_write(COMMAND_PUT);
    uint64_t commit = expect(2, STATUS_OK);
    assert_int_equal(floor_at(3), commit);
    expect_publication(STATUS_OK, abandon_write(COMMAND_PUT));  // a repeat

    commit = abandon_write(COMMAND_PUT);
    prepare(COMMAND_TXN_STATUS);
    call.payload = slice_make(txn.v, sizeof(txn.v));
    expect_publication(STATUS_OK, commit);

    commit = abandon_write(COMMAND_PUT);
    struct codec_writer w = fleet_writer(fleet);
    command_resolve_begin(&w, 1);
    command_resolution_encode(
        &w, &(struct command_resolution){.txn = txn, .decision = COMMAND_DECIDE_SETTLE});
    prepare(COMMAND_RESOLVE);
    expect_publication(STATUS_OK, commit);

    commit = abandon_write(COMMAND_PUT);
    const struct command_condition absent = {COMMAND_ABSENT, .key = HIGH};
    prepare_commit((struct command_commit){.condition_count = 1, .conditions = &absent},
                   (struct command_mutation){.kind = COMMAND_PUT});
    expect_publication(STATUS_CONDITION_FAILED, commit);
}

// The second shard is ahead, so the home's prepare timestamp is below the commit timestamp.
TEST(test_cross_shard_commit_is_published) {
    const struct command_mutation puts[] = {{COMMAND_PUT, .key = LOW}, {COMMAND_PUT, .key = HIGH}};
    struct codec_writer w = fleet_writer(fleet);
    command_commit_encode(
        &w, &(struct command_commit){{{9, 9}}, .mutation_count = 2, .mutations = puts});
    prepare(COMMAND_COMMIT);
    call.key = LOW;
    call.key_high = HIGH;
    hlc_adopt(node_core_hlc(core(2)), hlc_add_us(clock_of(2), AHEAD_US));
    const struct hlc_ts ahead = clock_of(2);
    (void)expect(1, STATUS_OK);
    assert_true(floor_at(3) > ahead.v);
}

TEST(test_reads_publish_what_they_reveal) {
    const enum command_kind kinds[] = {COMMAND_READ, COMMAND_SCAN, COMMAND_COUNT_ROWS, COMMAND_PIN};
    for (size_t i = 0; i < 2 * sizeof(kinds) / sizeof(kinds[0]); i++) {
        const uint64_t commit = abandon_write(i % 2 == 0 ? COMMAND_PUT : COMMAND_DELETE);
        prepare_read(kinds[i / 2], (struct command_snapshot){0});
        expect_publication(STATUS_OK, commit);
    }
    const uint64_t commit = abandon_write(COMMAND_PUT);
    prepare_read(COMMAND_READ, (struct command_snapshot){COMMAND_AT, .at = {commit}});
    (void)expect(3, STATUS_OK);
    assert_true(floor_at(3) < commit);
    call.publishes = true;
    expect_publication(STATUS_OK, commit);
}

TEST(test_get_moves_the_mark_only_to_an_expiry) {
    const struct command_expiry expiry = {COMMAND_EXPIRES_AFTER, .ttl_ms = SECOND};
    prepare_commit((struct command_commit){0},
                   (struct command_mutation){COMMAND_PUT, .expiry = expiry});
    const struct hlc_ts commit = {expect(3, STATUS_OK)};
    prepare_get(COMMAND_STRONG);
    (void)expect(3, STATUS_OK);
    assert_int_equal(floor_at(1), commit.v);
    fleet_run(fleet, 2 * SECOND);
    (void)expect(3, STATUS_OK);
    assert_int_equal(floor_at(1), command_expiry_time(expiry, commit).v);
}

TEST(test_retry_sees_the_conflicting_commit) {
    const uint64_t commit = abandon_write(COMMAND_PUT);
    const struct command_span read = {.start = HIGH};
    prepare_commit(
        (struct command_commit){.snapshot = {floor_at(3)}, .read_count = 1, .reads = &read},
        (struct command_mutation){.kind = COMMAND_PUT});
    (void)expect(3, STATUS_ABORTED_RETRY);
    assert_true(floor_at(3) >= commit);
}

static void on_delivery(void *ctx, const struct command_outbox_row *row, uint32_t tries) {
    (void)tries;
    *(bool *)ctx = row->retry.counts.failures == 0;
}

TEST(test_delivery_waits_for_publication) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_create_topic_encode(&w, &(struct catalog_create_topic){KEYSPACE, SLICE_LITERAL("t")});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    w = codec_rewrite(&fleet->answer);
    command_emit_encode(&w, &(struct command_emit){.topic = TOPIC});
    prepare_commit((struct command_commit){0},
                   (struct command_mutation){COMMAND_EMIT, .value = buf_slice(&fleet->answer)});
    const uint64_t commit = abandon();
    lose_first_shard();
    bool delivered = false;
    (void)subscription_open(
        node_core_subscriptions(core(3)),
        &(struct subscription_config){KEYSPACE, TOPIC, 8, 1024, on_delivery, .ctx = &delivered});
    for (uint32_t seconds = 0; seconds < 60; seconds++) {
        fleet_run(fleet, SECOND);
        assert_false(delivered);
    }
    regain_first_shard();
    AWAIT(delivered)
    assert_true(gateway_mark(gateway(3), KEYSPACE).v >= commit);
}

// --- Failures ---

TEST(test_calls_without_the_first_shard) {
    const struct hlc_ts floor = {floor_at(2)};
    lose_first_shard();
    prepare_write(COMMAND_PUT);
    (void)expect(2, STATUS_DEADLINE_EXCEEDED);
    assert_non_null(strstr(answer.detail, "first shard, shard 16"));
    call.floor = floor;
    (void)expect(2, STATUS_UNKNOWN_OUTCOME);
    assert_non_null(strstr(answer.detail, "first shard, shard 16"));
    prepare_get(COMMAND_ANY);
    (void)expect(3, STATUS_OK);
    prepare_get(COMMAND_STRONG);
    call.partial_ms = 100;
    (void)expect(3, STATUS_DEADLINE_EXCEEDED);

    struct gateway_tick patient = new_tick();
    patient.deadline_ns = UINT64_MAX;
    gateway_floor(gateway(3), &patient);
    fleet_run(fleet, 12 * SECOND);
    regain_first_shard();
    assert_true(mark_of(&patient) >= floor.v);
}

// A remote leader goes on with a commit whose gateway has given up.
static void cancel_commit_at_every_step(uint32_t through) {
    uint32_t unknown = 0;
    for (uint32_t ms = 0; ms < 60; ms += FLEET_STEP_MS) {
        prepare_write(COMMAND_PUT);
        start(through);
        fleet_run(fleet, ms);
        if (!answer.has_ended) { gateway_cancel(gateway(through), &call); }
        assert_true(answer.has_ended);
        const enum status told = answer.status;
        unknown += told == STATUS_UNKNOWN_OUTCOME;
        fleet_run(fleet, 50);
        prepare(COMMAND_TXN_STATUS);
        call.payload = slice_make(txn.v, sizeof(txn.v));
        (void)expect(3, told == STATUS_CANCELLED ? STATUS_NOT_FOUND : STATUS_OK);
    }
    assert_true(unknown > 0);
}

TEST(test_cancellation_at_every_step) {
    cancel_commit_at_every_step(2);
    cancel_commit_at_every_step(3);
    for (uint32_t ms = 0; ms < 60; ms += FLEET_STEP_MS) {
        fleet->nodes[1].delay_ms = 20;
        (void)publish_ahead();
        prepare_get(COMMAND_STRONG);
        start(3);
        fleet_run(fleet, ms);
        if (!answer.has_ended) { gateway_cancel(gateway(3), &call); }
        assert_true(answer.has_ended);
        fleet->nodes[1].delay_ms = 0;
        renew_ceiling();
    }
    prepare_write(COMMAND_PUT);
    start(2);
    fleet_stop(fleet, 2);
    assert_int_equal(answer.status, STATUS_CANCELLED);
}

TEST(test_far_timestamp_fails_alone) {
    struct gateway_tick tick = new_tick();
    const uint64_t mark = floor_at(3);
    gateway_publish(gateway(3), &tick, hlc_add_us(clock_of(3), 60000000));
    assert_int_equal(floor_at(3), mark);
    assert_int_equal(mark_of(&tick), 0);
}

// Regression: after a leader transfer, a commit had an unknown outcome on a healthy cluster.
TEST(test_a_publication_waits_for_the_clock) {
    struct gateway_tick tick = new_tick();
    const struct hlc_ts ahead = hlc_add_us(clock_of(3), 60000000);
    gateway_publish(gateway(3), &tick, ahead);
    fleet_run(fleet, 200);
    assert_in_range(floor_at(3), 1, ahead.v - 1);
    for (uint32_t node = 1; node <= 3; node++) {
        hlc_adopt(node_core_hlc(core(node)), ahead);
    }
    assert_true(mark_of(&tick) >= ahead.v);
}

TEST(test_a_wait_for_the_clock_ends_on_cancel_and_shutdown) {
    struct gateway_tick cancelled = new_tick();
    struct gateway_tick stopped = new_tick();
    const struct hlc_ts ahead = hlc_add_us(clock_of(3), 60000000);
    gateway_publish(gateway(3), &cancelled, ahead);
    gateway_publish(gateway(3), &stopped, ahead);
    AWAIT(cancelled.parked_until_ns != 0)
    gateway_tick_cancel(&cancelled);
    fleet_run(fleet, 100);
    assert_false(gateway_tick_is_waiting(&cancelled));
    assert_true(gateway_tick_is_waiting(&stopped));
    fleet_stop(fleet, 3);
    assert_false(gateway_tick_is_waiting(&stopped));
    assert_int_equal(stopped.mark.v, 0);
}

// --- The mark ---

TEST(test_mark_stays_below_the_ceiling) {
    struct gateway_tick tick = new_tick();
    const struct hlc_ts now = clock_of(1);
    assert_true(hlc_before(frontiers(1, LEFT).ceiling, now));
    gateway_publish(gateway(1), &tick, now);
    assert_int_equal(mark_of(&tick), now.v);
    assert_false(hlc_before(frontiers(1, LEFT).ceiling, now));
}

TEST(test_new_leader_inherits_the_mark) {
    renew_ceiling();
    const uint64_t mark = publish_ahead();
    assert_int_equal(replica_transfer(fleet_replica(fleet, 1, LEFT), (struct node_id){3}),
                     STATUS_OK);
    AWAIT(frontiers(3, LEFT).role == RAFT_LEADER)
    struct gateway_tick tick = new_tick();
    gateway_floor(gateway(3), &tick);
    assert_true(mark_of(&tick) >= mark);
    assert_true(replica_is_ready(fleet_replica(fleet, 3, LEFT)));
}

TEST(test_mark_survives_resharding_and_restarts) {
    renew_ceiling();
    const uint64_t mark = publish_ahead();
    merge();
    assert_int_equal(floor_at(2), mark);
    start_split(MIDDLE, false);
    AWAIT(fleet_replica(fleet, 3, THIRD) != NULL)
    assert_int_equal(floor_at(3), mark);
    fleet_run(fleet, SECOND);
    crash_all();
    fleet_run(fleet, 5 * SECOND);
    assert_true(floor_at(3) >= mark);
}

TEST(test_floor_stays_readable) {
    const struct hlc_ts created = clock_of(1);
    struct codec_writer w = fleet_writer(fleet);
    command_fence_order_encode(&w,
                               &(struct command_fence_order){COMMAND_FENCE_CREATED, .at = created});
    assert_int_equal(fleet_call(fleet, 1, COMMAND_RETAIN, LOW), STATUS_OK);
    assert_int_equal(floor_at(3), created.v);
    fleet_run(fleet, 61 * SECOND);
    assert_true(floor_at(3) > created.v);

    w = fleet_writer(fleet);
    catalog_alter_keyspace_encode(&w, &(struct catalog_alter_keyspace){KEYSPACE,
                                                                       CATALOG_ALTER_RETENTION,
                                                                       .retention_ms = SECOND});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    const struct hlc_ts old = clock_of(1);
    fleet_run(fleet, SECOND);
    assert_true(floor_at(3) > old.v);
}

// --- The simulator's checker ---

static bool is_in_order(struct real_time *checker, uint64_t timestamp) {
    struct codec_writer w = codec_rewrite(&fleet->answer);
    if (call.kind == COMMAND_COMMIT) {
        command_outcome_encode(&w, &(struct command_outcome){.timestamp = {timestamp}});
    } else {
        command_read_row_encode(&w, &(struct command_row){.version = {timestamp}});
    }
    const struct router_result result = {
        .certificate = {COMMAND_METHOD_LOG, .timestamp = {timestamp}},
        .payload = buf_slice(&fleet->answer)};
    return real_time_end(checker, &call, real_time_begin(checker, &call), &result) == NULL;
}

TEST(test_checker_finds_reversed_timestamps) {
    struct real_time checker = {0};
    prepare_write(COMMAND_PUT);
    assert_true(is_in_order(&checker, 10));
    assert_true(is_in_order(&checker, 10));  // a repeat
    prepare_get(COMMAND_ANY);
    assert_true(is_in_order(&checker, 9));
    assert_true(is_in_order(&checker, 99));
    prepare_get(COMMAND_STRONG);
    assert_false(is_in_order(&checker, 9));
    assert_true(is_in_order(&checker, 20));
    prepare_write(COMMAND_PUT);
    assert_false(is_in_order(&checker, 20));
    real_time_deinit(&checker);
}

static int setup_strict(void **state) {
    (void)state;
    fleet = fleet_create(3);
    struct codec_writer w = fleet_writer(fleet);
    catalog_set_encode(
        &w, &(struct catalog_set){2, {{CATALOG_KEY_LEADERS, 0}, {CATALOG_KEY_BALANCE, 0}}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    w = fleet_writer(fleet);
    catalog_create_keyspace_encode(
        &w, &(struct catalog_create_keyspace){"some", .shard_count = 2, .mode = SHARD_STRICT_TAG});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    assert_int_equal(fleet_put(fleet, 1, HIGH, 1), STATUS_OK);
    lead(LEFT, 1);
    lead(RIGHT, 2);
    fleet_run(fleet, SECOND);
    return 0;
}

TEST_FIXTURE(setup_strict, teardown);

// Leaders then publish nothing, so everything depends on the gateway.
static int setup_without_leaders(void **state) {
    fleet_version = CLUSTER_VERSION_LEADER_ORDER - 1;
    return setup_strict(state);
}

static int teardown_without_leaders(void **state) {
    fleet_version = CLUSTER_VERSION_MAX;
    return teardown(state);
}

TEST_WITH(test_gateway_publishes_outcomes, setup_without_leaders, teardown_without_leaders) {
    test_outcomes_are_published(state);
}

TEST_WITH(test_gateway_publishes_a_cross_shard_commit, setup_without_leaders,
          teardown_without_leaders) {
    test_cross_shard_commit_is_published(state);
}

TEST_WITH(test_gateway_publishes_a_conflict, setup_without_leaders, teardown_without_leaders) {
    test_retry_sees_the_conflicting_commit(state);
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
