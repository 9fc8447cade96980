// SPDX-License-Identifier: Apache-2.0
// A split at three replicas, with requests under way: what waits, what is cut anew, what is kept.
// Node 1 leads the shard that splits at "f"; node 4 has a gateway and no replica.
#include "dataplane/base/mark.h"
#include "tests/lib/test.h"
#include "tests/unit/txn/router/router_world.h"
#include "txn/gateway/gateway.h"

#include <string.h>

static struct world *world;
static struct gateway *gateway;
static struct world_call split;
static struct world_call call;

static struct world_node *node(uint32_t id) {
    return world_node(world, id);
}

static int setup(void **state) {
    (void)state;
    world = world_create_led();
    gateway = gateway_create(&(struct gateway_config){node(4)->id, &node(4)->env, &node(4)->hlc,
                                                      node(4)->router, node(4)->map, .txns_max = 8,
                                                      .recoveries_max = 8, .queue_max = 8});
    split = call = (struct world_call){0};
    return 0;
}

static int teardown(void **state) {
    (void)state;
    gateway_destroy(gateway);
    world_destroy(world);
    world_call_deinit(&split);
    world_call_deinit(&call);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static void run(uint32_t ms) {
    for (uint32_t i = 0; i < ms; i++) {
        (void)gateway_turn(gateway);
        world_run(world, 1);
    }
}

static void ends_with(const struct world_call *it, enum status st) {
    assert_int_equal(it->ended, 1);
    assert_int_equal(it->status, st);
}

static void split_now(void) {
    world_split(node(1), &split, KEY("f"));
    run(3);
    ends_with(&split, STATUS_OK);
}

static struct replica *replica_of(uint32_t id, struct shard_id shard) {
    return replica_table_find(node(id)->table, shard);
}

static void on_done(struct router_call *done, const struct router_result *result) {
    (void)done;
    call.ended++;
    call.status = result->status;
    call.certificate = result->certificate;
}

// Commits puts of two keys, in that order, through the gateway.
static void commit_both(uint64_t id, struct slice first, struct slice second, uint64_t ms) {
    const struct command_mutation puts[] = {{COMMAND_PUT, first, .value = SLICE_LITERAL("v")},
                                            {COMMAND_PUT, second, .value = SLICE_LITERAL("v")}};
    struct codec_writer w;
    world_call_deinit(&call);
    call = (struct world_call){
        .call = {COMMAND_COMMIT, .deadline_ns = world->now_ns + ms * 1000000, .done = on_done}};
    buf_init(&call.payload, 1 << 10);
    codec_writer_init(&w, &call.payload);
    command_commit_encode(
        &w, &(struct command_commit){world_txn_id(id), .mutation_count = 2, .mutations = puts});
    call.call.payload = buf_slice(&call.payload);
    assert_int_equal(command_commit_span(call.call.payload, &call.call.key, &call.call.key_high),
                     STATUS_OK);
    gateway_start(gateway, &call.call);
}

static struct world_part part_of(uint64_t number, struct slice key) {
    return (struct world_part){number, number, hlc_peek(&node(1)->hlc, 0), key,
                               .value = SLICE_LITERAL("x")};
}

TEST(test_the_right_half_is_led_at_once_and_above_the_split) {
    split_now();
    assert_true(replica_is_ready(replica_of(1, WORLD_HALF)));
    world_put(node(4), &call, 1, KEY("g"), SLICE_LITERAL("1"));
    run(3);
    ends_with(&call, STATUS_OK);
    assert_int_equal(call.certificate.shard.v, WORLD_HALF.v);
}

static bool loses_right_half(struct world *self, const struct world_letter *letter) {
    (void)self;
    return letter->type == PEER_RAFT && letter->body->data[0] == WORLD_HALF.v;
}

TEST(test_the_right_half_begins_with_the_frontiers_of_its_split) {
    world->lose = loses_right_half;
    split_now();
    struct replica_frontiers right;
    replica_frontiers(replica_of(2, WORLD_HALF), &right);
    const struct hlc_ts at = apply_latest(node(2)->apply, WORLD_HALF);
    assert_true(right.closed.v != 0 && hlc_before(right.closed, at) &&
                hlc_before(at, right.ceiling));
    assert_true(right.applied == 10 && right.trim == 10);
}

static bool loses_answers_to_1(struct world *self, const struct world_letter *letter) {
    (void)self;
    return letter->type == PEER_RAFT && letter->to.v == 1;
}

TEST(test_a_leader_serves_no_read_while_its_split_is_in_the_log) {
    world->lose = loses_answers_to_1;
    world_split(node(1), &split, KEY("f"));
    world_read(node(1), &call, KEY("g"), NULL);
    run(20);
    assert_int_equal(call.ended, 0);
    world->lose = NULL;
    run(500);
    ends_with(&call, STATUS_OK);
    assert_int_equal(call.certificate.shard.v, WORLD_HALF.v);
}

static bool loses_late_value(struct world *self, const struct world_letter *letter) {
    (void)self;
    return letter->type == PEER_RAFT &&
           memmem(letter->body->data, letter->body->size, "late", strlen("late")) != NULL;
}

// Regression: the leader overlooked a prepare that it had expected to be refused, and proposed a
// SPLIT that had no effect.
TEST(test_a_split_waits_for_a_prepare_without_a_latch) {
    struct world_part parts[] = {part_of(1, KEY("a")), part_of(2, KEY("a"))};
    struct world_call resolve;
    parts[1].value = SLICE_LITERAL("late");
    world_prepare(node(1), &call, &parts[0], 2000);
    run(3);
    world_call_deinit(&call);
    world->lose = loses_answers_to_1;
    world_resolve(node(1), &resolve, &parts[0], COMMAND_DECIDE_ABORT, HLC_ZERO);
    run(1);
    world->lose = loses_late_value;
    world_prepare(node(1), &call, &parts[1], 2000);
    for (uint32_t ms = 0; ms < 500 && resolve.ended == 0; ms++) {
        run(1);
    }
    ends_with(&resolve, STATUS_OK);
    world_call_deinit(&resolve);
    world_split(node(1), &split, KEY("f"));
    run(3);
    assert_int_equal(split.ended + call.ended, 0);
    world->lose = NULL;
    run(500);
    assert_int_equal(world_answer(&call).state, COMMAND_TXN_PREPARED);
    assert_int_equal(mark_count("apply.split_prepared"), 0);
    ends_with(&split, STATUS_ABORTED_RETRY);
}

TEST(test_prepares_wait_for_a_split_and_it_gives_up_in_time) {
    const struct world_part parts[] = {part_of(1, KEY("a")), part_of(2, KEY("g"))};
    world_prepare(node(1), &call, &parts[0], 2000);
    run(3);
    world_call_deinit(&call);
    world_split(node(1), &split, KEY("f"));
    world_prepare(node(1), &call, &parts[1], 2000);
    run(95);
    assert_int_equal(split.ended + call.ended, 0);
    run(10);
    ends_with(&split, STATUS_ABORTED_RETRY);
    assert_non_null(strstr(split.detail, "ranges.pause_max_ms"));
    assert_int_equal(world_answer(&call).state, COMMAND_TXN_PREPARED);
    assert_null(replica_of(1, WORLD_HALF));
    assert_true(mark_count("participant.prepare_held_back") > 0);
    assert_int_equal(mark_count("participant.split_given_up"), 1);
}

TEST(test_the_log_stands_in_for_the_right_half_until_a_flush) {
    split_now();
    const struct log_store *log = &node(2)->log->port;
    struct log_bounds bounds;
    assert_int_equal(log->bounds(log->ctx, WORLD_LEFT, &bounds), STATUS_OK);
    assert_true(bounds.hard_state.commit + 1 >= bounds.last_index && bounds.hard_state.commit > 1);
    assert_int_equal(replica_table_remove(node(2)->table, WORLD_LEFT), STATUS_UNAVAILABLE);
    assert_int_equal(mark_count("replica.split.removal_waits"), 1);
    assert_true(replica_table_flush_wanted(node(2)->table));
    assert_true(replica_table_flush_begin(node(2)->table));
    replica_table_flush_done(node(2)->table, true);
    assert_int_equal(replica_table_remove(node(2)->table, WORLD_LEFT), STATUS_OK);
}

static bool loses_responses(struct world *self, const struct world_letter *letter) {
    (void)self;
    return letter->type == PEER_RESPONSE;
}

// Commits in the undivided shard without an answer, then splits. Returns the commit's timestamp.
static struct hlc_ts commit_unheard(uint64_t ms) {
    shard_map_note_leader(node(4)->map, WORLD_LEFT, node(1)->id, 1);
    world->lose = loses_responses;
    commit_both(1, KEY("a"), KEY("g"), ms);
    run(5);
    const struct hlc_ts committed = apply_latest(node(1)->apply, WORLD_LEFT);
    split_now();
    world->lose = NULL;
    return committed;
}

TEST(test_a_commit_of_one_shard_is_cut_anew_and_counts_once) {
    const struct hlc_ts committed = commit_unheard(3000);
    run(700);
    ends_with(&call, STATUS_OK);
    assert_int_equal(mark_count("router.given_back"), 1);
    assert_int_equal(call.certificate.timestamp.v, committed.v);
}

TEST(test_a_commit_that_was_cut_anew_never_fails_by_silence) {
    (void)commit_unheard(1500);
    // The gateway learns of a later split with a hole behind it, and waits for the map.
    struct shard_descriptor later = {0};
    shard_descriptor_copy(&later, replica_descriptor(replica_of(1, WORLD_LEFT)));
    assert_true(shard_map_put(node(4)->map, &later));
    shard_descriptor_deinit(&later);
    run(1600);
    ends_with(&call, STATUS_UNKNOWN_OUTCOME);
    assert_int_equal(mark_count("router.given_back"), 1);
}

TEST(test_a_prepare_ends_at_a_split_and_a_new_attempt_follows) {
    split_now();
    commit_both(1, KEY("a"), KEY("x"), 3000);
    run(50);
    ends_with(&call, STATUS_OK);
    assert_int_equal(gateway_stats(gateway).attempts, 1);
}

static bool note_anchor(void *ctx, const struct gateway_view *view) {
    *(bool *)ctx = slice_equal(gateway_view_anchor(view, 0), KEY("g"));
    return false;
}

TEST(test_the_home_is_named_by_the_first_key) {
    const struct command_mutation puts[] = {{COMMAND_PUT, KEY("g"), .value = SLICE_EMPTY},
                                            {COMMAND_PUT, KEY("a"), .value = SLICE_EMPTY},
                                            {COMMAND_PUT, KEY("x"), .value = SLICE_EMPTY}};
    struct codec_writer w;
    buf_init(&call.payload, 1 << 10);
    codec_writer_init(&w, &call.payload);
    command_commit_encode(
        &w, &(struct command_commit){world_txn_id(1), .mutation_count = 3, .mutations = puts});
    call.call = (struct router_call){
        COMMAND_COMMIT, KEY("a"), KEY("x"), buf_slice(&call.payload), .deadline_ns = UINT64_MAX / 2,
        .done = on_done};
    gateway_start(gateway, &call.call);
    bool named = false;
    gateway_each(gateway, note_anchor, &named);
    assert_true(named);
}

// Starts the recovery of a transaction over `anchor` and "x", whose first part never arrived.
static void recover(uint64_t id, struct slice anchor) {
    const struct slice anchors[] = {anchor, KEY("x")};
    const struct command_mutation put = {COMMAND_PUT, anchors[1], .value = SLICE_LITERAL("v")};
    const struct hlc_ts now = hlc_peek(&node(4)->hlc, env_wall_us(&node(4)->env));
    struct lock_holder holder = {
        .txn = world_txn_id(id), .attempt = {.number = 1}, .begin = now, .prepared = now};
    struct buf part;
    struct buf prepare;
    buf_init(&part, 1 << 10);
    buf_init(&prepare, 1 << 10);
    struct codec_writer w = codec_rewrite(&part);
    command_commit_encode(
        &w, &(struct command_commit){holder.txn, .mutation_count = 1, .mutations = &put});
    w = codec_rewrite(&prepare);
    command_prepare_encode(&w, &(struct command_prepare){holder.txn, holder.attempt, now, .self = 1,
                                                         .participant_count = 2,
                                                         .participants = anchors,
                                                         .part = buf_slice(&part)});
    holder.prepare = buf_slice(&prepare);
    gateway_recover(gateway, shard_map_find(node(4)->map, anchors[1])->id, &holder);
    buf_deinit(&part);
    buf_deinit(&prepare);
}

// Two probes gather in one batch, and the shard splits before the gateway's next turn. A probe at
// the wrong half would not stop a late prepare.
TEST(test_each_resolution_follows_its_own_anchor) {
    recover(1, KEY("a"));
    recover(2, KEY("g"));
    world_split(node(1), &split, KEY("f"));
    world_run(world, 3);
    ends_with(&split, STATUS_OK);
    run(600);
    assert_int_equal(apply_txn_state(node(1)->apply, WORLD_HALF, world_txn_id(2)),
                     COMMAND_TXN_ABORTED);
    assert_true(mark_count("router.epoch_ended") > 0);
}
