// SPDX-License-Identifier: Apache-2.0
// Leaders and a gateway with consumers: what is sent, when, and to which of them. Each effect has
// one letter as its payload.
#include "dataplane/base/checksum.h"
#include "dataplane/base/mark.h"
#include "dataplane/replica/replica_room.h"
#include "tests/lib/fake_jobs.h"
#include "tests/lib/receiver.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/unit/txn/router/router_world.h"
#include "txn/dispatch/dispatch_internal.h"
#include "txn/dispatch/dispatch_parked.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

enum { GOT_MAX = 4096, KEY_SIZE = 7, GATEWAY = 4 };

struct consumer {
    struct subscription *subscription;
    enum command_act_kind answers;  // at once; 0 = the test does
    uint32_t count;
    char got[GOT_MAX];
    uint32_t tries[GOT_MAX];
    struct command_effect effects[GOT_MAX];
    uint8_t keys[GOT_MAX][KEY_SIZE];
};

static struct world *world;
static struct consumer one, two;
static uint64_t commits;

static int setup(void **state) {
    (void)state;
    world_dispatch_limits = DISPATCH_LIMITS;
    world = world_create_led();
    return 0;
}

static int teardown(void **state) {
    (void)state;
    world_destroy(world);
    return 0;
}

// Begins anew, with room for so many ready keys, and one in each other state.
static void make_tight(uint32_t ready) {
    world_destroy(world);
    world_dispatch_limits = (struct dispatch_limits){ready, 8, 4096, 2, 1000000000};
    world = world_create_led();
}

static void answer(struct consumer *self, uint32_t i, enum command_act_kind kind) {
    subscription_answer(self->subscription, &(struct command_act){kind, self->effects[i],
                                                                  .reason = SLICE_LITERAL("no")});
}

static void deliver(void *ctx, const struct command_outbox_row *row, uint32_t tries) {
    struct consumer *self = ctx;
    const uint32_t i = self->count++;
    assert_true(self->count < GOT_MAX);
    self->got[i] = (char)row->emit.payload.data[0];
    self->tries[i] = tries;
    self->effects[i] = (struct command_effect){
        {memcpy(self->keys[i], row->key.data, row->key.size), row->key.size}, 1, row->position};
    if (self->answers != 0) { answer(self, i, self->answers); }
}

static void subscribe(struct consumer *self, uint32_t node, uint32_t room,
                      enum command_act_kind answers) {
    *self = (struct consumer){.answers = answers};
    self->subscription =
        subscription_open(&world_node(world, node)->subscriptions,
                          &(struct subscription_config){1, 1, room, 1 << 20, deliver, .ctx = self});
    world_run(world, 20);
}

static enum status finish(struct world_call *call) {
    for (uint32_t ms = 0; call->ended == 0; ms++) {
        assert_true(ms < 4000);
        world_run(world, 1);
    }
    world_call_deinit(call);
    return call->status;
}

static enum status emit_in(struct slice key, const char *letter, uint64_t ms) {
    struct world_node *node = world_node(world, world_leader(world, WORLD_LEFT));
    const struct hlc_ts due =
        ms == 0 ? HLC_ZERO : hlc_from_wall(env_wall_us(&node->env) + 1000 * ms);
    struct world_call call;
    struct buf value;
    struct codec_writer w;
    buf_init(&value, 1 << 20);
    codec_writer_init(&w, &value);
    command_emit_encode(&w,
                        &(struct command_emit){0, 1, due, .payload = slice_from_string(letter)});
    const struct command_mutation mutation = {COMMAND_EMIT, key, .value = buf_slice(&value)};
    world_commit(node, &call, ++commits, 3000,
                 &(struct command_commit){.mutation_count = 1, .mutations = &mutation});
    buf_deinit(&value);
    return finish(&call);
}

static void emit(struct slice key, const char *letter) {
    assert_int_equal(emit_in(key, letter, 0), STATUS_OK);
}

static void emit_many(char first, uint32_t count, uint64_t ms) {
    for (uint32_t i = 0; i < count; i++) {
        const uint8_t key[KEY_SIZE] = {0, 0, 0, 1, (uint8_t)first, (uint8_t)(i >> 8), (uint8_t)i};
        assert_int_equal(emit_in(slice_make(key, sizeof(key)), "x", ms), STATUS_OK);
    }
}

static const char *after(uint64_t ms) {
    world_run(world, ms);
    return one.got;
}

// Of the left shard, in pages of two records.
static uint64_t sum(enum command_sum which) {
    struct world_node *node = world_node(world, world_leader(world, WORLD_LEFT));
    struct command_tally tallies[COMMAND_TOPICS_MAX] = {0};
    struct command_outbox request = {.from = {.key = KEY("")}, .end = KEY("m"), .limit = 2};
    uint8_t key[KEY_SIZE];
    while (request.from.key.size > 0) {
        struct buf page;
        struct codec_writer w;
        buf_init(&page, 1 << 20);
        codec_writer_init(&w, &page);
        const struct shard_descriptor *shard = shard_map_by_id(node->map, WORLD_LEFT);
        enum status st;
        while ((st = dispatch_tally(node->dispatch, shard, &request, &w)) == STATUS_NOT_CACHED) {
            world_run(world, 1);
        }
        assert_int_equal(st, STATUS_OK);
        assert_int_equal(command_tally_add(buf_slice(&page), tallies, &request), STATUS_OK);
        if (request.from.key.size > 0) {
            request.from.key.data = memcpy(key, request.from.key.data, request.from.key.size);
        }
        buf_deinit(&page);
    }
    return tallies[0].sums[which];
}

static enum peer_message_type lost_type;

static bool lose_type(struct world *self, const struct world_letter *letter) {
    (void)self;
    return letter->type == lost_type;
}

static void lose(enum peer_message_type type) {
    lost_type = type;
    world->lose = lose_type;
}

static void test_a_key_goes_on_at_the_answer_and_no_other_key_is_touched(void **state) {
    (void)state;
    emit(KEY("a"), "a");
    subscribe(&one, GATEWAY, 64, 0);
    emit(KEY("b"), "1");
    emit(KEY("b"), "2");
    emit(KEY("b"), "3");
    emit(KEY("z"), "z");
    assert_string_equal(one.got, "a1z");
    assert_int_equal(sum(COMMAND_SUM_SENT), 2);
    lose(PEER_RAFT);
    answer(&one, 1, COMMAND_DONE);
    answer(&one, 1, COMMAND_DONE);
    assert_string_equal(after(5), "a1z2");
    world->lose = NULL;
    assert_string_equal(after(1000), "a1z2");
    assert_int_equal(sum(COMMAND_SUM_EFFECTS), 3);
}

static void test_silence_sends_again_and_buries_nothing_and_working_renews(void **state) {
    (void)state;
    world->topic = (struct command_topic){false, 1, 500, .bytes_max = UINT32_MAX};
    subscribe(&one, GATEWAY, 64, 0);
    emit(KEY("a"), "a");
    for (int i = 0; i < 8; i++) {
        answer(&one, 0, COMMAND_WORKING);
        assert_string_equal(after(400), "a");
    }
    assert_string_equal(after(1200), "aa");
    assert_string_equal(after(1500), "aa");
    assert_string_equal(after(1200), "aaa");
    assert_int_equal(one.tries[2], 3);
    assert_int_equal(sum(COMMAND_SUM_DEAD), 0);
}

static void test_a_refusal_parks_the_key_and_it_goes_on_when_the_burial_is_applied(void **state) {
    (void)state;
    world->topic.refusals_max = 2;
    subscribe(&one, GATEWAY, 64, 0);
    emit(KEY("a"), "1");
    answer(&one, 0, COMMAND_REFUSED);
    answer(&one, 0, COMMAND_REFUSED);
    emit(KEY("a"), "2");
    emit(KEY("b"), "b");
    assert_string_equal(after(700), "1b");
    assert_int_equal(sum(COMMAND_SUM_PARKED), 1);
    assert_string_equal(after(400), "1b1");
    lose(PEER_RAFT);
    answer(&one, 2, COMMAND_REFUSED);
    assert_string_equal(after(50), "1b1");
    world->lose = NULL;
    assert_string_equal(after(500), "1b12");
    assert_int_equal(sum(COMMAND_SUM_DEAD), 1);
}

static void test_room_bounds_what_is_out_and_one_place_serves_all_leaders(void **state) {
    (void)state;
    emit_many('a', 50, 0);
    emit_many('z', 5, 0);
    subscribe(&one, GATEWAY, 40, 0);
    assert_int_equal(strlen(after(2000)), 40);
    subscribe(&two, 3, 1, COMMAND_DONE);
    assert_int_equal(two.count, 15);
    subscription_close(one.subscription, NULL);
    world_run(world, 700);
    assert_int_equal(two.count, 15);
    world_run(world, 400);
    assert_int_equal(two.count, 55);
    assert_int_equal(sum(COMMAND_SUM_EFFECTS), 0);
}

static void test_effects_of_a_lost_gateway_and_of_a_frozen_consumer_go_to_others(void **state) {
    (void)state;
    subscribe(&two, GATEWAY, 64, 0);
    emit(KEY("a"), "a");
    subscribe(&one, 3, 64, COMMAND_DONE);
    world->cut = GATEWAY;
    assert_string_equal(after(4000), "a");
    world->cut = 0;
    world->topic.visibility_ms = 1000;
    world_run(world, 2000);
    emit_many('b', 10, 0);
    const uint32_t frozen = two.count;
    assert_true(frozen > 1);
    assert_int_equal(strlen(after(2100)), 11);
    assert_int_equal(two.count, frozen);
}

static void test_effects_of_a_frozen_gateway_move_when_its_support_lapses(void **state) {
    (void)state;
    subscribe(&two, 3, 64, 0);
    emit(KEY("a"), "a");
    subscribe(&one, GATEWAY, 64, COMMAND_DONE);
    assert_string_equal(after(4000), "");
    world->cut = 3;
    assert_string_equal(after(2000), "a");
}

static void test_a_lost_page_comes_again_and_a_new_leader_sends_anew(void **state) {
    (void)state;
    subscribe(&one, GATEWAY, 64, 0);
    lose(PEER_EFFECTS);
    emit(KEY("a"), "a");
    assert_string_equal(after(5000), "");
    world->lose = NULL;
    assert_string_equal(after(1200), "a");
    assert_int_equal(one.tries[0], 1);
    world->cut = 1;
    assert_string_equal(after(3000), "aa");
    assert_int_equal(command_position_compare(one.effects[0].position, one.effects[1].position), 0);
}

static void test_a_removal_that_a_failed_transfer_refused_is_made_later(void **state) {
    (void)state;
    subscribe(&one, GATEWAY, 64, 0);
    world->cut = 3;
    emit(KEY("a"), "a");
    assert_int_equal(replica_transfer(replica_table_find(world_node(world, 1)->table, WORLD_LEFT),
                                      (struct node_id){3}),
                     STATUS_OK);
    answer(&one, 0, COMMAND_DONE);
    assert_string_equal(after(50), "a");
    world_run(world, 5000);
    assert_int_equal(world_leader(world, WORLD_LEFT), 1);
    assert_int_equal(sum(COMMAND_SUM_EFFECTS), 0);
}

static void test_keys_without_room_are_found_by_walks(void **state) {
    (void)state;
    make_tight(1);
    subscribe(&one, GATEWAY, 1, 0);
    emit_many('a', 1000, 0);
    one.answers = COMMAND_DONE;
    answer(&one, 0, COMMAND_DONE);
    assert_int_equal(strlen(after(3000)), 1000);
}

// Regression: a walk went on for as long as new keys came, and left the keys before it waiting.
static void test_a_backlog_of_new_keys_starves_no_other(void **state) {
    (void)state;
    enum { BACKLOG = 40, WARMUP = 20 };
    make_tight(8);  // two of which are kept for walks
    subscribe(&one, GATEWAY, 1, 0);
    emit_many('b', BACKLOG, 0);
    emit(KEY("c"), "x");  // the last key is not a new one
    for (uint32_t i = 0; i < WARMUP + 3 * BACKLOG; i++) {
        const uint8_t key[KEY_SIZE] = {0, 0, 0, 1, 'b', 1, (uint8_t)i};
        emit(slice_make(key, sizeof(key)), "x");
        if (i == WARMUP) { emit(KEY("a"), "a"); }
        assert_int_equal(strlen(after(30)), i + 1);
        answer(&one, i, COMMAND_DONE);
    }
    assert_non_null(strchr(one.got, 'a'));
}

static void test_parked_keys_without_room_come_at_their_time(void **state) {
    (void)state;
    make_tight(1);
    subscribe(&one, GATEWAY, 64, COMMAND_LATER);
    emit_many('a', 20, 0);
    emit_many('b', 3, 4000);
    emit_many('c', 1, 100000);
    one.answers = COMMAND_DONE;
    assert_int_equal(sum(COMMAND_SUM_PARKED), 20);
    assert_int_equal(sum(COMMAND_SUM_NOT_DUE), 4);
    assert_int_equal(strlen(after(700)), 20);
    assert_int_equal(strlen(after(3200)), 40);
    assert_int_equal(strlen(after(300)), 43);
}

static void test_skip_frees_a_parked_key_and_pause_holds_all(void **state) {
    (void)state;
    struct world_call call;
    subscribe(&one, GATEWAY, 64, COMMAND_LATER);
    emit(KEY("a"), "1");
    emit(KEY("a"), "2");
    world_act(world_node(world, 3), &call,
              &(struct command_act){COMMAND_SKIP, .effect = one.effects[0]});
    assert_int_equal(finish(&call), STATUS_OK);
    assert_string_equal(after(5), "12");
    world->topic.paused = true;
    assert_string_equal(after(3000), "12");
    world->topic.paused = false;
    assert_string_equal(after(600), "122");
}

static void test_not_before_follows_a_step_of_the_clock(void **state) {
    (void)state;
    subscribe(&one, GATEWAY, 64, 0);
    assert_int_equal(emit_in(KEY("a"), "a", 3600000), STATUS_OK);
    assert_string_equal(after(1100), "");
    world_node(world, 1)->wall_offset_us = 3600000000;
    assert_string_equal(after(1100), "a");
}

static void test_a_full_outbox_refuses_new_emits_until_it_drains(void **state) {
    (void)state;
    world->topic.bytes_max = 200;
    emit_many('a', 20, 0);
    world_run(world, 1100);
    emit(KEY("b"), "b");
    commits--;
    emit(KEY("b"), "b");  // a repeat
    assert_int_equal(emit_in(KEY("c"), "c", 0), STATUS_RESOURCE_EXHAUSTED);
    emit(KEY("z"), "z");
    subscribe(&one, GATEWAY, 64, COMMAND_DONE);
    assert_int_equal(strlen(after(1100)), 22);
    emit(KEY("c"), "c");
}

static void test_the_table_of_failures_keeps_a_million(void **state) {
    (void)state;
    struct dispatch_parked parked = {.capacity_max = DISPATCH_LIMITS.parked_max};
    for (uint32_t i = 0; i < 1000000; i++) {
        dispatch_parked_put(&parked, hash64_u64(i),
                            (struct dispatch_failure){i, 5000, .refusals = i % 1000});
    }
    for (uint32_t i = 0; i < 1000000; i++) {
        const struct dispatch_failure failure = dispatch_parked_get(&parked, hash64_u64(i));
        assert_true(failure.until_ns >= i && failure.tries == 1023 && failure.refusals == i % 1000);
    }
    dispatch_parked_clear(&parked);
}

static void test_no_effect_overtakes_a_parked_one_whose_line_has_gone(void **state) {
    (void)state;
    make_tight(1);
    assert_int_equal(emit_in(KEY("a"), "a", 3000), STATUS_OK);
    assert_int_equal(emit_in(KEY("b"), "b", 2000), STATUS_OK);
    subscribe(&one, GATEWAY, 64, COMMAND_DONE);
    emit(KEY("b"), "B");
    emit(KEY("a"), "A");
    emit(KEY("c"), "c");
    assert_string_equal(after(3100), "cbBaA");
}

static void test_nothing_is_sent_that_a_majority_lacks(void **state) {
    (void)state;
    subscribe(&one, GATEWAY, 64, 0);
    lose(PEER_RAFT);
    assert_int_equal(emit_in(KEY("a"), "a", 0), STATUS_UNKNOWN_OUTCOME);
    assert_string_equal(one.got, "");
}

static void test_positions_grow_under_a_new_leader_whose_clock_is_an_hour_behind(void **state) {
    (void)state;
    subscribe(&one, GATEWAY, 64, COMMAND_DONE);
    world_node(world, 2)->wall_offset_us = world_node(world, 3)->wall_offset_us = -3600000000;
    world_run(world, 2000);
    emit(KEY("a"), "1");
    world->cut = 1;
    world_run(world, 3000);
    emit(KEY("a"), "2");
    assert_string_equal(after(10), "12");
    assert_true(command_position_compare(one.effects[0].position, one.effects[1].position) < 0);
}

static void test_a_copy_from_a_deposed_leader_an_hour_later_changes_nothing(void **state) {
    (void)state;
    struct command_position last = {0};
    uint64_t seen_ns = 0;
    subscribe(&two, 1, 64, 0);
    emit(KEY("a"), "1");
    emit(KEY("a"), "2");
    world->cut = 1;
    subscribe(&one, 2, 64, COMMAND_DONE);
    assert_string_equal(after(3000), "12");
    assert_int_equal(receiver_by_id(&seen_ns, world->now_ns), RECEIVER_WORKED);
    assert_int_equal(receiver_by_position(&last, one.effects[0].position, true), RECEIVER_FAILED);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(receiver_by_position(&last, one.effects[i].position, false),
                         RECEIVER_WORKED);
    }
    world->now_ns += UINT64_C(3600000000000);
    world->cut = 0;
    one.answers = 0;
    world_run(world, 3000);
    emit(KEY("a"), "3");
    assert_int_equal(receiver_by_position(&last, two.effects[0].position, false), RECEIVER_HAD_IT);
    assert_int_equal(receiver_by_id(&seen_ns, world->now_ns), RECEIVER_HAD_IT);
    answer(&two, 0, COMMAND_DONE);
    world_run(world, 100);
    assert_int_equal(sum(COMMAND_SUM_SENT), 1);
}

static void test_removals_pass_on_a_full_disk(void **state) {
    (void)state;
    emit(KEY("a"), "a");
    replica_table_set_room(world_node(world, 1)->table, REPLICA_ROOM_RESERVE, "full");
    assert_int_equal(emit_in(KEY("b"), "b", 0), STATUS_NO_SPACE);
    subscribe(&one, GATEWAY, 64, COMMAND_DONE);
    assert_int_equal(sum(COMMAND_SUM_EFFECTS), 0);
}

static void test_an_export_waits_for_what_was_prepared_by_its_time(void **state) {
    (void)state;
    struct world_node *node = world_node(world, GATEWAY);
    struct world_call call;
    struct world_call pages[2];
    struct buf value;
    struct codec_writer w;
    buf_init(&value, 64);
    codec_writer_init(&w, &value);
    command_emit_encode(&w, &(struct command_emit){.topic = 1});
    const struct world_part part = {
        ++commits,    1, hlc_from_wall(env_wall_us(&node->env)), KEY("a"), buf_slice(&value),
        .emits = true};
    world_prepare(node, &call, &part, 1000);
    world_run(world, 20);
    const struct hlc_ts p = world_answer(&call).timestamp;
    assert_int_equal(finish(&call), STATUS_OK);
    for (uint32_t i = 0; i < 2; i++) {
        const struct command_export request = {.at = {p.v - i}};
        world_export(node, &pages[i], &request, KEY(""));
    }
    world_run(world, 20);
    assert_int_equal(pages[1].ended, 1);
    world_resolve(node, &call, &part, COMMAND_DECIDE_COMMIT, p);
    assert_int_equal(finish(&call), STATUS_OK);
    world_run(world, 20);
    for (uint32_t i = 0; i < 2; i++) {
        struct command_export_page page;
        assert_int_equal(command_export_page_decode(buf_slice(&pages[i].result), &page), STATUS_OK);
        assert_int_equal(page.records.size > 0, i == 0);
        assert_int_equal(finish(&pages[i]), STATUS_OK);
    }
    buf_deinit(&value);
}

// A transaction is acknowledged once it is prepared everywhere, so a page must not miss its emit.
static void test_a_page_of_effects_waits_for_a_prepared_emit(void **state) {
    (void)state;
    struct world_node *node = world_node(world, GATEWAY);
    struct world_call call;
    struct world_call page;
    struct buf value;
    struct codec_writer w;
    buf_init(&value, 64);
    codec_writer_init(&w, &value);
    command_emit_encode(&w, &(struct command_emit){0, 1, .payload = SLICE_LITERAL("p")});
    const struct world_part part = {
        ++commits,    1, hlc_from_wall(env_wall_us(&node->env)), KEY("a"), buf_slice(&value),
        .emits = true};
    world_prepare(node, &call, &part, 1000);
    world_run(world, 20);
    const struct command_txn_answer prepared = world_answer(&call);
    assert_int_equal(prepared.state, COMMAND_TXN_PREPARED);
    assert_int_equal(finish(&call), STATUS_OK);
    world_outbox(node, &page, &(struct command_outbox){1, {.key = KEY("")}, KEY("m"), 5, false});
    world_run(world, 20);
    world_resolve(node, &call, &part, COMMAND_DECIDE_COMMIT, prepared.timestamp);
    assert_int_equal(finish(&call), STATUS_OK);
    world_run(world, 20);
    struct codec_reader r;
    struct command_outbox_row row;
    codec_reader_init(&r, buf_slice(&page.result));
    assert_true(command_outbox_next(&r, &row));
    assert_true(slice_equal(row.emit.payload, SLICE_LITERAL("p")));
    assert_int_equal(finish(&page), STATUS_OK);
    buf_deinit(&value);
}

// Regression: the timeout of a subscription ignored round-trip times.
static void test_a_subscription_waits_longer_for_distant_nodes(void **state) {
    (void)state;
    world->far_ns = 800000000;
    lose(PEER_EFFECTS);
    subscribe(&one, GATEWAY, 8, 0);
    world_run(world, 1400);
    assert_false(subscription_is_stalled(one.subscription));
    world_run(world, 600);
    assert_true(subscription_is_stalled(one.subscription));
}

// --- Retries ---

static void ignore_progress(void *ctx) {
    (void)ctx;
}

static void subscribe_confirmed(struct consumer *self, uint32_t node) {
    *self = (struct consumer){0};
    self->subscription = subscription_open(
        &world_node(world, node)->subscriptions,
        &(struct subscription_config){1, 1, 64, 1 << 20, deliver, self, ignore_progress, NULL});
    world_run(world, 20);
}

// Answers a delivery to `one`, on any subscription.
static void reply(const struct consumer *via, uint32_t i, enum command_act_kind kind, uint32_t ms) {
    subscription_answer(via->subscription, &(struct command_act){kind, one.effects[i], ms,
                                                                 .delivery.tries = one.tries[i]});
    world_run(world, 20);
}

// Regression: a new leader forgot delays and refusals.
static void test_counts_and_delays_survive_a_leader_whose_clock_is_behind(void **state) {
    (void)state;
    world->topic.refusals_max = 2;
    subscribe(&one, 2, 64, 0);
    emit(KEY("a"), "a");
    answer(&one, 0, COMMAND_REFUSED);
    assert_string_equal(after(1100), "aa");
    reply(&one, 1, COMMAND_LATER, 6000);
    world_node(world, 2)->wall_offset_us = world_node(world, 3)->wall_offset_us = -3600000000;
    world->cut = 1;
    assert_string_equal(after(5900), "aa");
    assert_string_equal(after(3000), "aaa");
    assert_int_equal(one.tries[2], 3);
    reply(&one, 2, COMMAND_REFUSED, 0);
    world_run(world, 2000);
    assert_int_equal(sum(COMMAND_SUM_DEAD), 1);
}

static void test_resent_and_unstarted_answers_do_not_reach_the_limit(void **state) {
    (void)state;
    world->topic.deliveries_max = 2;
    subscribe(&one, GATEWAY, 64, 0);
    emit(KEY("a"), "a");
    reply(&one, 0, COMMAND_UNSTARTED, 0);
    assert_int_equal(one.tries[1], 1);
    reply(&one, 1, COMMAND_LATER, 1);
    reply(&one, 1, COMMAND_LATER, 1);
    assert_string_equal(one.got, "aaa");
    assert_int_equal(sum(COMMAND_SUM_SENT), 1);
    world->topic.paused = true;
    world->cut = 1;
    reply(&one, 1, COMMAND_LATER, 1);
    world_run(world, 4000);
    assert_int_equal(sum(COMMAND_SUM_DEAD), 0);
    reply(&one, 2, COMMAND_LATER, 1);
    assert_int_equal(sum(COMMAND_SUM_DEAD), 1);
}

// Restarts a worker that runs its messages concurrently and dies of "!". Returns its crashes.
static uint32_t supervise(uint32_t starts) {
    uint32_t crashes = 0;
    for (uint32_t start = 0; start < starts; start++) {
        subscribe(&one, GATEWAY, 64, 0);
        for (uint32_t step = 0, done = 0; step < 150 && strchr(one.got, '!') == NULL; step++) {
            for (; done < one.count; done++) {
                answer(&one, done, COMMAND_DONE);
            }
            world_run(world, 20);
        }
        crashes += strchr(one.got, '!') != NULL;
        subscription_close(one.subscription, NULL);
        world_run(world, 1100U << start);  // longer than the backoff, so that all are due
    }
    return crashes;
}

// Regression: a message that crashed its worker came back with all the others, forever.
static void test_a_crashing_message_does_not_stall_the_others(void **state) {
    (void)state;
    emit_many('b', 5, 0);
    emit(KEY("a"), "!");
    assert_int_equal(supervise(2), 2);
    subscribe(&one, GATEWAY, 64, 0);
    emit(KEY("c"), "c");
    assert_int_equal(strlen(after(2000)), 2);
    assert_int_equal(one.got[1], 'c');
    subscribe(&two, 3, 64, COMMAND_DONE);
    world_run(world, 8000);
    assert_int_equal(two.count, 5);
}

static void test_only_the_crashing_message_is_dead_lettered(void **state) {
    (void)state;
    world->topic.deliveries_max = 2;
    emit_many('b', 5, 0);
    emit_many('z', 5, 0);
    emit(KEY("a"), "!");
    assert_int_equal(supervise(3), 2);
    assert_int_equal(sum(COMMAND_SUM_DEAD), 1);
    assert_int_equal(sum(COMMAND_SUM_EFFECTS), 0);
}

static void test_a_last_delivery_waits_for_a_busy_consumer_and_can_time_out(void **state) {
    (void)state;
    world->topic = (struct command_topic){false, 0, 500, UINT32_MAX, .deliveries_max = 1};
    subscribe(&one, GATEWAY, 64, 0);
    emit(KEY("a"), "a");
    emit(KEY("b"), "b");
    for (int i = 0; i < 10; i++) {
        answer(&one, 1, COMMAND_WORKING);
        assert_string_equal(after(300), "ab");
    }
    assert_int_equal(sum(COMMAND_SUM_DEAD), 0);
    answer(&one, 1, COMMAND_DONE);
    emit(KEY("c"), "c");
    assert_string_equal(after(400), "aba");
    assert_string_equal(after(200), "abac");
    assert_int_equal(sum(COMMAND_SUM_DEAD), 1);
}

// Regression: the messages that waited behind the one on which a worker hung were dead-lettered.
static void test_a_hung_consumer_dead_letters_only_its_oldest_message(void **state) {
    (void)state;
    world->topic = (struct command_topic){false, 0, 500, UINT32_MAX, .deliveries_max = 2};
    subscribe(&one, GATEWAY, 64, 0);
    emit(KEY("a"), "!");
    emit(KEY("b"), "b");
    emit(KEY("c"), "c");
    world_run(world, 5000);
    assert_int_equal(sum(COMMAND_SUM_DEAD), 1);
    answer(&one, 1, COMMAND_DONE);  // so it is not hung, and it ignores "c"
    world_run(world, 6000);
    assert_int_equal(sum(COMMAND_SUM_DEAD), 2);
    assert_int_equal(sum(COMMAND_SUM_EFFECTS), 0);
}

// Regression: a message was delivered again after a late answer had dead-lettered it.
static void test_a_late_answer_cancels_a_deferred_delivery(void **state) {
    (void)state;
    world->topic = (struct command_topic){false, 0, 500, UINT32_MAX, .deliveries_max = 1};
    subscribe(&one, GATEWAY, 3, 0);
    emit(KEY("a"), "a");
    emit(KEY("b"), "b");
    for (int i = 0; i < 7; i++) {
        assert_string_equal(after(300), "ab");
        answer(&one, 1, COMMAND_WORKING);
    }
    reply(&one, 0, COMMAND_LATER, 0);
    assert_int_equal(sum(COMMAND_SUM_DEAD), 1);
    reply(&one, 1, COMMAND_DONE, 0);
    emit_many('c', 4, 0);
    assert_string_equal(after(100), "abxxx");
}

static void test_a_resent_done_is_confirmed_only_when_committed(void **state) {
    (void)state;
    subscribe_confirmed(&one, GATEWAY);
    emit(KEY("a"), "a");
    subscribe_confirmed(&two, 3);
    lose(PEER_RAFT);
    reply(&one, 0, COMMAND_WORKING, 0);
    reply(&one, 0, COMMAND_DONE, 0);
    reply(&one, 0, COMMAND_WORKING, 0);
    reply(&two, 0, COMMAND_DONE, 0);
    assert_int_equal(subscription_confirmed(one.subscription), 1);
    assert_int_equal(subscription_confirmed(two.subscription), 0);
    world->lose = NULL;
    world_run(world, 1000);
    assert_int_equal(subscription_confirmed(one.subscription), 3);
    assert_int_equal(subscription_confirmed(two.subscription), 1);
}

static void test_a_message_is_reclaimed_from_a_new_leader_and_on_a_new_stream(void **state) {
    (void)state;
    subscribe_confirmed(&one, 2);
    emit(KEY("a"), "a");
    world->cut = 1;
    assert_string_equal(after(4000), "a");
    subscribe_confirmed(&two, 3);
    reply(&two, 0, COMMAND_WORKING, 0);
    subscription_close(one.subscription, NULL);
    world_run(world, 3000);
    assert_int_equal(two.count, 0);
    assert_int_equal(sum(COMMAND_SUM_SENT), 1);
}

static void test_a_keepalive_counts_while_a_new_leader_skips_consumed_messages(void **state) {
    (void)state;
    static struct fake_jobs jobs = {.port = {&jobs, fake_jobs_submit}};
    subscribe_confirmed(&one, 2);
    emit(KEY("a"), "a");
    for (uint32_t id = 2; id <= 3; id++) {
        apply_set_jobs(world_node(world, id)->apply, &jobs.port);
        apply_begin_turn(world_node(world, id)->apply, 1);
        sim_engine_set_tombstones(world_node(world, id)->engine, 1);
    }
    world->cut = 1;
    world_run(world, 4000);
    emit(KEY("b"), "b");
    for (int i = 0; i < 200; i++) {
        world_run(world, 5);
        fake_jobs_finish(&jobs);
    }
    assert_string_equal(one.got, "ab");
}

static void test_unread_deliveries_stay_alive(void **state) {
    (void)state;
    world->topic.visibility_ms = 500;
    subscribe(&one, GATEWAY, 64, 0);
    emit(KEY("a"), "a");
    emit(KEY("b"), "b");
    for (int i = 0; i < 6; i++) {
        subscription_received(one.subscription, 1);
        world_run(world, 300);
    }
    assert_string_equal(one.got, "aba");
}

static void test_a_message_returns_if_its_removal_and_its_gateway_are_lost(void **state) {
    (void)state;
    subscribe(&one, GATEWAY, 64, 0);
    world->cut = 3;
    emit(KEY("a"), "a");
    assert_int_equal(replica_transfer(replica_table_find(world_node(world, 1)->table, WORLD_LEFT),
                                      (struct node_id){3}),
                     STATUS_OK);
    reply(&one, 0, COMMAND_DONE, 0);
    subscriptions_deinit(&world_node(world, GATEWAY)->subscriptions);
    subscribe(&one, 2, 64, 0);
    assert_string_equal(after(9000), "a");
}

static void test_a_deleted_topic_rejects_emits_but_not_their_retries(void **state) {
    (void)state;
    emit(KEY("a"), "a");
    world->topic.deleted = true;
    commits--;
    emit(KEY("a"), "a");
    assert_int_equal(emit_in(KEY("b"), "b", 0), STATUS_NOT_FOUND);
}

// --- Cache misses ---

static void test_a_miss_neither_admits_an_emit_nor_refuses_its_retry(void **state) {
    (void)state;
    commits = 1;
    emit(KEY("a"), "a");
    world->topic.deleted = true;
    mark_reset_all();
    world_make_cold(world);
    commits--;
    emit(KEY("a"), "a");
    const uint64_t waits = mark_count("participant.waits_for_read");
    assert_true(waits > 0);
    commits = 0;  // an unknown id below a known one needs a lookup
    assert_int_equal(emit_in(KEY("b"), "b", 0), STATUS_NOT_FOUND);
    assert_true(mark_count("participant.waits_for_read") > waits);
}

static void test_uncached_messages_are_counted_and_delivered_once(void **state) {
    (void)state;
    emit_many('a', 300, 0);
    emit_many('a', 100, 0);
    world_make_cold(world);
    assert_int_equal(sum(COMMAND_SUM_EFFECTS), 400);
    assert_int_equal(sum(COMMAND_SUM_READY), 300);
    subscribe(&one, GATEWAY, 64, COMMAND_DONE);
    assert_int_equal(strlen(after(2000)), 400);
    assert_int_equal(sum(COMMAND_SUM_EFFECTS), 0);
}

static void test_failures_are_logged_although_no_cache_holds_all_their_messages(void **state) {
    (void)state;
    enum { MESSAGES = 80 };
    static char payload[COMMAND_EFFECT_PAYLOAD_SIZE_MAX - 100];
    memset(payload, 'x', sizeof(payload) - 1);
    struct buf acts;
    buf_init(&acts, 1 << 20);
    struct codec_writer w = codec_rewrite(&acts);
    for (uint8_t i = 0; i < MESSAGES; i++) {
        const uint8_t key[] = {0, 0, 0, 1, 'a', i};
        emit(slice_make(key, sizeof(key)), payload);
        const struct hlc_ts at = apply_latest(world_node(world, 1)->apply, WORLD_LEFT);
        command_act_encode(&w, &(struct command_act){COMMAND_LATER,
                                                     {slice_make(key, sizeof(key)), 1, {at, 0}},
                                                     .later_ms = 60000,
                                                     .delivery = {.gateway = GATEWAY, .tries = 1}});
    }
    world_make_cold(world);
    struct world_call call;
    world_send(world_node(world, 1), &call, COMMAND_ACTS, KEY("a"), buf_slice(&acts));
    assert_int_equal(finish(&call), STATUS_OK);
    assert_int_equal(sum(COMMAND_SUM_PARKED), MESSAGES);
    buf_deinit(&acts);
}

static void test_counts_survive_an_eviction_and_a_miss(void **state) {
    (void)state;
    struct world_node *node = world_node(world, world_leader(world, WORLD_LEFT));
    emit(KEY("a"), "a");
    subscribe(&one, GATEWAY, 1, 0);
    const struct command_act later = {COMMAND_LATER, one.effects[0], .later_ms = 1};
    for (int i = 0; i < 2; i++) {
        subscription_answer(one.subscription, &later);
        world_run(world, 200);
    }
    assert_int_equal(one.count, 3);
    dispatch_parked_clear(&node->dispatch->parked);
    dispatch__park(dispatch__line(dispatch__queue(node->dispatch, WORLD_LEFT, 1), KEY("a")), true);
    world_make_cold(world);
    answer(&one, 2, COMMAND_LATER);
    world_run(world, 200);
    struct buf record;
    struct command_outbox_row row;
    buf_init(&record, 1 << 20);
    while (apply_effect_record(node->apply, &later.effect, &record) == STATUS_NOT_CACHED) {
        world_run(world, 1);
    }
    assert_int_equal(command_outbox_record_decode(buf_slice(&record), false, &row), STATUS_OK);
    assert_int_equal(row.retry.counts.failures, 3);
    buf_deinit(&record);
}

#define CASE(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int main(void) {
    const struct CMUnitTest tests[] = {
        CASE(test_a_key_goes_on_at_the_answer_and_no_other_key_is_touched),
        CASE(test_silence_sends_again_and_buries_nothing_and_working_renews),
        CASE(test_a_refusal_parks_the_key_and_it_goes_on_when_the_burial_is_applied),
        CASE(test_room_bounds_what_is_out_and_one_place_serves_all_leaders),
        CASE(test_effects_of_a_lost_gateway_and_of_a_frozen_consumer_go_to_others),
        CASE(test_effects_of_a_frozen_gateway_move_when_its_support_lapses),
        CASE(test_a_lost_page_comes_again_and_a_new_leader_sends_anew),
        CASE(test_a_removal_that_a_failed_transfer_refused_is_made_later),
        CASE(test_keys_without_room_are_found_by_walks),
        CASE(test_a_backlog_of_new_keys_starves_no_other),
        CASE(test_parked_keys_without_room_come_at_their_time),
        CASE(test_skip_frees_a_parked_key_and_pause_holds_all),
        CASE(test_not_before_follows_a_step_of_the_clock),
        CASE(test_a_full_outbox_refuses_new_emits_until_it_drains),
        CASE(test_the_table_of_failures_keeps_a_million),
        CASE(test_no_effect_overtakes_a_parked_one_whose_line_has_gone),
        CASE(test_nothing_is_sent_that_a_majority_lacks),
        CASE(test_positions_grow_under_a_new_leader_whose_clock_is_an_hour_behind),
        CASE(test_a_copy_from_a_deposed_leader_an_hour_later_changes_nothing),
        CASE(test_removals_pass_on_a_full_disk),
        CASE(test_an_export_waits_for_what_was_prepared_by_its_time),
        CASE(test_a_page_of_effects_waits_for_a_prepared_emit),
        CASE(test_a_subscription_waits_longer_for_distant_nodes),
        CASE(test_counts_and_delays_survive_a_leader_whose_clock_is_behind),
        CASE(test_resent_and_unstarted_answers_do_not_reach_the_limit),
        CASE(test_a_crashing_message_does_not_stall_the_others),
        CASE(test_only_the_crashing_message_is_dead_lettered),
        CASE(test_a_last_delivery_waits_for_a_busy_consumer_and_can_time_out),
        CASE(test_a_hung_consumer_dead_letters_only_its_oldest_message),
        CASE(test_a_late_answer_cancels_a_deferred_delivery),
        CASE(test_a_resent_done_is_confirmed_only_when_committed),
        CASE(test_a_message_is_reclaimed_from_a_new_leader_and_on_a_new_stream),
        CASE(test_a_keepalive_counts_while_a_new_leader_skips_consumed_messages),
        CASE(test_unread_deliveries_stay_alive),
        CASE(test_a_message_returns_if_its_removal_and_its_gateway_are_lost),
        CASE(test_a_deleted_topic_rejects_emits_but_not_their_retries),
        CASE(test_a_miss_neither_admits_an_emit_nor_refuses_its_retry),
        CASE(test_uncached_messages_are_counted_and_delivered_once),
        CASE(test_failures_are_logged_although_no_cache_holds_all_their_messages),
        CASE(test_counts_survive_an_eviction_and_a_miss),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
