// SPDX-License-Identifier: Apache-2.0
// What a watch delivers, and when.
#include "tests/unit/txn/watch/watch_fixture.h"
#include "txn/apply/apply_sweep.h"

static enum peer_message_type lost_type;
static uint8_t lost[256];  // the latest such message
static size_t lost_size;

static bool lose_type(struct world *self, const struct world_letter *letter) {
    (void)self;
    if (letter->type != lost_type) { return false; }
    lost_size = letter->body->size;
    assert_true(lost_size <= sizeof(lost));
    memcpy(lost, letter->body->data, lost_size);
    return true;
}

static void test_a_change_passes_an_idle_shard_and_an_idle_watch_costs_nothing(void **state) {
    (void)state;
    (void)put(KEY("c"), "0");
    open_at(4, 0);
    assert_string_equal(within(2000), "");
    struct replica *replica = replica_table_find(world_node(world, 1)->table, WORLD_LEFT);
    const uint64_t mark = replica_mark(replica);
    assert_string_equal(within(70000), "");
    assert_int_equal(replica_mark(replica), mark);
    assert_false(watch_is_stalled(watch));
    (void)put(KEY("a"), "outside");
    assert_string_equal(within(1000), "");
    assert_int_equal(mark_count("changes.read") + mark_count("changes.walk"), 0);
    const uint64_t at = put(KEY("c"), "1");
    assert_string_equal(within(60), "1");
    assert_true(resolved.v >= at);
}

static void test_what_is_prepared_holds_later_changes_back(void **state) {
    (void)state;
    const struct world_part part = {1000, 1, world_node(world, 1)->hlc.last, KEY("c"),
                                    .value = SLICE_LITERAL("1")};
    struct world_call calls[2];
    open_at(3, 0);
    world_prepare(world_node(world, 1), &calls[0], &part, 1000);
    (void)put(KEY("d"), "2");
    (void)put(KEY("x"), "3");
    assert_string_equal(within(700), "");
    world_resolve(world_node(world, 1), &calls[1], &part, COMMAND_DECIDE_COMMIT,
                  world_answer(&calls[0]).timestamp);
    assert_string_equal(within(60), "123");
    world_call_deinit(&calls[0]);
    world_call_deinit(&calls[1]);
}

static void test_walks_find_what_the_notes_have_lost(void **state) {
    (void)state;
    const struct slice keys[] = {KEY("e"), KEY("c"), KEY("x"), KEY("c"), KEY("b")};
    uint64_t times[sizeof(LETTERS)];
    open_at(1, 0);
    for (size_t i = 0; i < strlen(LETTERS); i++) {
        times[i] = put(keys[i % 5], LETTERS + i);
    }
    assert_string_equal(within(300), LETTERS);
    assert_true(mark_count("changes.walk") > 0);
    for (size_t i = 0; i < strlen(LETTERS); i += 7) {
        open_at(2, times[i]);
        assert_string_equal(within(300), LETTERS + i + 1);
    }
}

static void test_an_expiry_comes_with_its_put_and_is_no_change(void **state) {
    (void)state;
    const struct command_mutation brief = {COMMAND_PUT, KEY("c"), SLICE_LITERAL("1"),
                                           .expiry = {COMMAND_EXPIRES_AFTER, .ttl_ms = 100}};
    struct hlc_ts expires[3];
    struct command_change change;
    open_at(4, 0);
    for (uint32_t i = 0; i < 3; i++) {
        expires[i] = hlc_add_us((struct hlc_ts){mutate(brief)}, 100000);
        for (uint32_t ms = 0; !watch_next(watch, &change); ms++) {
            assert_true(ms < 60);
            world_run(world, 1);
        }
        assert_int_equal(change.now.expires.v, expires[i].v);
        assert_int_equal(change.old.found, i == 1);
        if (i != 1) { continue; }
        assert_int_equal(change.old.expires.v, expires[0].v);
        assert_string_equal(within(1000), "");
    }
}

static void test_a_commit_of_several_pages_is_resolved_behind_the_last(void **state) {
    (void)state;
    for (uint8_t letter = 'a'; letter < 'k'; letter++) {
        (void)put(slice_make((uint8_t[]){0, 0, 0, 1, letter}, 5), (char *)&letter);
    }
    open_at(4, 0);
    (void)mutate((struct command_mutation){COMMAND_DELETE_RANGE, KEY("a"), .value = KEY("l")});
    assert_string_equal(within(100), "-b-c-d-e-f-g-h-i-j");
}

// Calls and needs both bring a gateway's clock to the leaders.
static bool lose_clocks(struct world *self, const struct world_letter *letter) {
    (void)self;
    struct command_watch request;
    return letter->type == PEER_REQUEST ||
           (letter->type == PEER_WATCH &&
            command_watch_decode(bytes_slice(letter->body), &request) == STATUS_OK &&
            request.need.v != 0);
}

static void test_a_watch_from_now_has_the_next_commit_of_a_leader_whose_clock_is_behind(
    void **state) {
    (void)state;
    world_run(world, 1000);
    world_node(world, 4)->wall_offset_us = 200000;
    watch = watch_open(
        &world_node(world, 4)->watches,
        &(struct watch_config){KEY("b"), KEY("y"), .interval_ns = UINT32_MAX, .wake = wake});
    world->lose = lose_clocks;
    world_run(world, 20);
    assert_int_equal(watch_origin(watch).v, 0);
    world->lose = NULL;
    assert_string_equal(within(1500), "");
    (void)put(KEY("c"), "1");
    assert_string_equal(within(100), "1");
}

// Opens a watch on a node whose clock is three hours ahead, and then corrects that clock.
static void expect_recovery_from_a_wrong_clock(uint64_t after) {
    world_node(world, 4)->wall_offset_us = INT64_C(10800000000);
    watch = watch_open(
        &world_node(world, 4)->watches,
        &(struct watch_config){KEY("b"), KEY("y"), {after}, true, UINT64_MAX / 2, .wake = wake});
    assert_string_equal(within(100), "");
    world_node(world, 4)->wall_offset_us = 0;
    assert_string_equal(within(5000), "");
    (void)put(KEY("c"), "1");
    assert_string_equal(within(2000), "1");
    // The idle shard is no longer asked to close the wrong time.
    struct replica *replica = replica_table_find(world_node(world, 1)->table, WORLD_LEFT);
    const uint64_t mark = replica_mark(replica);
    assert_string_equal(within(5000), "");
    assert_int_equal(replica_mark(replica), mark);
}

// Regression: a watch kept waiting for a future time after the clock was corrected.
static void test_a_watch_from_now_opens_once_its_clock_is_corrected(void **state) {
    (void)state;
    expect_recovery_from_a_wrong_clock(0);
}

static void test_a_resumed_watch_goes_idle_once_its_clock_is_corrected(void **state) {
    (void)state;
    expect_recovery_from_a_wrong_clock(put(KEY("c"), "0"));
}

static void test_a_lost_page_is_asked_for_again_and_counts_once(void **state) {
    (void)state;
    open_at(4, 0);
    lost_type = PEER_CHANGES;
    world->lose = lose_type;
    (void)put(KEY("c"), "1");
    assert_string_equal(within(100), "");
    world->lose = NULL;
    assert_string_equal(within(1200), "1");
    assert_int_equal(watches_on_page(&world_node(world, 4)->watches, (struct node_id){1},
                                     slice_make(lost, lost_size)),
                     STATUS_OK);
    assert_string_equal(within(100), "");
}

static bool starve_node_3(struct world *self, const struct world_letter *letter) {
    (void)self;
    return letter->to.v == 3 && letter->type < PEER_REQUEST;
}

static void test_a_replica_without_a_leader_is_left_for_another(void **state) {
    (void)state;
    open_at(3, 0);
    world->lose = starve_node_3;
    (void)put(KEY("c"), "1");
    assert_string_equal(within(5000), "1");
    assert_false(watch_is_stalled(watch));
    world->cut = 3;
    assert_string_equal(within(5000), "");
    assert_true(watch_is_stalled(watch));
}

static bool withhold_entries_from_node_3(struct world *self, const struct world_letter *letter) {
    (void)self;
    return letter->to.v == 3 && letter->type == PEER_RAFT;
}

// An idle watch has no timestamp to wait for, which would reveal that the replica is stuck.
static void test_a_replica_that_falls_behind_is_left_for_another(void **state) {
    (void)state;
    open_at(3, 0);
    assert_string_equal(within(100000), "");
    world->lose = withhold_entries_from_node_3;
    (void)put(KEY("c"), "1");
    assert_string_equal(within(5000), "1");
}

static void test_a_change_after_a_long_idle_period_passes_a_lost_leader(void **state) {
    (void)state;
    open_at(4, 0);
    assert_string_equal(within(100000), "");
    world->cut = 2;
    (void)put(KEY("c"), "1");
    assert_string_equal(within(6000), "1");
}

static void test_a_lazy_watch_is_idle_only_while_it_waits_for_no_shard(void **state) {
    (void)state;
    const struct world_part part = {1000, 1, world_node(world, 1)->hlc.last, KEY("c"),
                                    .value = SLICE_LITERAL("1")};
    struct world_call call;
    watch = watch_open(&world_node(world, 4)->watches,
                       &(struct watch_config){KEY("b"), KEY("y"), .wake = wake, .lazy = true});
    resolved = HLC_ZERO;
    assert_string_equal(within(1190), "");
    assert_true(hlc_before(HLC_ZERO, watch_idle_at(watch)));
    world_prepare(world_node(world, 1), &call, &part, 1000);
    assert_string_equal(within(590), "");
    assert_int_equal(watch_idle_at(watch).v, 0);
    world_call_deinit(&call);
}

static void test_notes_end_with_the_state_that_they_are_of(void **state) {
    (void)state;
    open_at(3, 0);
    const uint64_t at = put(KEY("c"), "1");
    assert_string_equal(within(100), "1");
    apply_set_range(world_node(world, 3)->apply, WORLD_LEFT, KEY("a"), KEY("m"));
    open_at(3, at - 1);
    assert_string_equal(within(100), "1");
    assert_int_equal(mark_count("changes.walk"), 1);
}

static void test_a_watch_from_below_the_frontier_cannot_go_on(void **state) {
    (void)state;
    const uint64_t first = put(KEY("c"), "1");
    const uint64_t second = put(KEY("c"), "2");
    (void)put(KEY("c"), "3");
    world_frontier(world, WORLD_LEFT, (struct hlc_ts){second});
    open_at(2, second);
    assert_string_equal(within(500), "3");
    assert_false(watch_is_too_old(watch));
    watch_close(watch);
    open_at(2, first);
    assert_string_equal(within(500), "");
    assert_true(watch_is_too_old(watch) && mark_count("changes.too_old") > 0);
}

static bool silence_right(struct world *self, const struct world_letter *letter) {
    (void)self;
    struct command_watch request;
    return letter->type == PEER_WATCH &&
           command_watch_decode(bytes_slice(letter->body), &request) == STATUS_OK &&
           request.shard.v == WORLD_RIGHT.v;
}

static void open_oldest(void) {
    watch = watch_open(&world_node(world, 2)->watches,
                       &(struct watch_config){
                           KEY("b"), KEY("y"), {1}, true, UINT64_MAX / 2, wake, .oldest = true});
    resolved = HLC_ZERO;
}

static void test_the_oldest_start_suits_all_shards(void **state) {
    (void)state;
    const uint64_t first = put(KEY("c"), "1");
    (void)put(KEY("c"), "2");
    const uint64_t third = put(KEY("x"), "3");
    (void)put(KEY("c"), "4");
    open_oldest();
    assert_string_equal(within(500), "1234");
    assert_int_equal(watch_origin(watch).v, 1);
    watch_close(watch);
    world_frontier(world, WORLD_LEFT, (struct hlc_ts){first});
    world_frontier(world, WORLD_RIGHT, (struct hlc_ts){third});
    world->lose = silence_right;
    open_oldest();
    assert_string_equal(within(500), "");
    assert_int_equal(watch_origin(watch).v, 0);
    world->lose = NULL;
    assert_string_equal(within(3000), "4");
    assert_int_equal(watch_origin(watch).v, third);
}

static void test_the_oldest_start_never_moves(void **state) {
    (void)state;
    (void)put(KEY("c"), "1");
    open_oldest();
    world_run(world, 500);
    const uint64_t second = put(KEY("c"), "2");
    (void)put(KEY("c"), "3");
    world_frontier(world, WORLD_LEFT, (struct hlc_ts){second});
    assert_string_equal(within(500), "1");
    assert_true(watch_is_too_old(watch));
}

// --- Expirations ---

static void test_expirations_arrive_in_order_on_idle_shards(void **state) {
    (void)state;
    const uint64_t first = put_for(KEY("c"), "1", 3000);
    (void)put_for(KEY("a"), "outside", 1000);
    open_expiring(4, 0);
    (void)put_for(KEY("x"), "2", 2000);
    assert_string_equal(within(1990), "2");
    assert_string_equal(within(100), "~2");
    assert_string_equal(within(1000), "~1");
    (void)put(KEY("c"), "3");
    assert_string_equal(within(2000), "3");
    struct replica *replica = replica_table_find(world_node(world, 1)->table, WORLD_LEFT);
    const uint64_t mark = replica_mark(replica);
    assert_string_equal(within(6000), "");
    assert_int_equal(replica_mark(replica), mark);
    const uint64_t expiry = hlc_add_us((struct hlc_ts){first}, 3000000).v;
    for (uint32_t node = 1; node <= WORLD_REPLICAS; node++) {
        open_expiring(node, 1);
        assert_string_equal(within(100), "12~2~13");
        open_expiring(node, expiry - 1);
        assert_string_equal(within(100), "~13");
        open_expiring(node, expiry);
        assert_string_equal(within(100), "3");
    }
}

static void test_an_overwritten_value_does_not_expire(void **state) {
    (void)state;
    open_expiring(1, 0);
    (void)put_for(KEY("c"), "1", 100);
    (void)put_for(KEY("d"), "2", 100);
    (void)put_for(KEY("e"), "3", 100);
    (void)put(KEY("c"), "4");
    (void)put_for(KEY("d"), "5", 200);
    (void)mutate((struct command_mutation){COMMAND_DELETE, .key = KEY("e")});
    assert_string_equal(within(500), "12345-3~5");
    assert_int_equal(mark_count("changes.visit"), 0);
}

static void test_a_commit_at_the_expiry_time_replaces_the_expiry(void **state) {
    (void)state;
    open_expiring(3, 0);
    const struct hlc_ts written = {put_for(KEY("c"), "1", 100)};
    const struct world_part part = {1000, 1, written, KEY("c"), .value = SLICE_LITERAL("2")};
    struct world_call calls[2];
    world_prepare(world_node(world, 1), &calls[0], &part, 1000);
    assert_string_equal(within(400), "1");
    world_resolve(world_node(world, 1), &calls[1], &part, COMMAND_DECIDE_COMMIT,
                  hlc_add_us(written, 100000));
    assert_string_equal(within(400), "2");
    world_call_deinit(&calls[0]);
    world_call_deinit(&calls[1]);
}

static void test_more_expirations_than_fit_in_memory(void **state) {
    (void)state;
    char expected[2 * sizeof(LETTERS)] = "";
    uint64_t times[sizeof(LETTERS)];
    for (size_t i = 0; i < strlen(LETTERS); i++) {
        const uint8_t key[] = {0, 0, 0, 1, 'c', (uint8_t)(i * 37)};
        const struct hlc_ts at = {put_for(slice_make(key, sizeof(key)), LETTERS + i, 500 + 20 * i)};
        times[i] = hlc_add_us(at, (500 + 20 * i) * 1000).v;
        expected[2 * i] = '~';
        expected[2 * i + 1] = LETTERS[i];
    }
    open_expiring(1, 0);
    assert_string_equal(within(2000), expected);
    assert_true(mark_count("changes.index_entry") > 0);
    for (uint32_t i = 0; i < strlen(LETTERS); i += 13) {
        open_expiring(1 + i % WORLD_REPLICAS, times[i]);
        assert_string_equal(within(300), expected + 2 * (i + 1));
    }
}

// A store that is behind pauses its backfills.
static void set_debt(uint32_t debt) {
    for (uint32_t i = 0; i < WORLD_REPLICAS; i++) {
        sim_engine_set_debt(world->nodes[i].engine, debt);
    }
}

static void test_a_watch_opens_during_its_expiry_scan_and_misses_no_write(void **state) {
    (void)state;
    (void)write_filler();
    (void)put_for(KEY("h"), "1", 600);
    world_run(world, 50);  // so that no replica buffers it
    set_debt(1000);
    open_expiring(1, 0);
    assert_string_equal(within(20), "");
    set_debt(0);
    assert_string_equal(within(12), "");
    assert_in_range(mark_count("changes.visit"), 100, FILLER_KEYS);
    (void)put_for(KEY("c"), "2", 300);
    assert_string_equal(within(800), "2~2~1");
}

static void test_a_restart_forgets_the_expiry_bound_until_a_sweep(void **state) {
    (void)state;
    const struct hlc_ts at = {put_for(KEY("c"), "1", 60000)};
    (void)put(KEY("c"), "2");
    world_frontier(world, WORLD_LEFT, at);
    struct apply *restarted = apply_create(world_node(world, 1)->engine);
    apply_set_epoch(restarted, WORLD_LEFT, WORLD_EPOCH);
    apply_set_range(restarted, WORLD_LEFT, KEY(""), KEY("m"));
    assert_int_equal(apply_expiry_bound(restarted, WORLD_LEFT).v, HLC_MAX.v);
    apply_flush_begin(restarted);
    apply_flush_done(restarted, true);
    struct apply_sweep *sweep = apply_sweep_begin(restarted);
    assert_non_null(sweep);
    while (!apply_sweep_is_over(sweep)) {
        (void)apply_sweep_step(sweep);
    }
    apply_sweep_end(restarted, sweep);
    assert_int_equal(apply_expiry_bound(restarted, WORLD_LEFT).v, hlc_add_us(at, 60000000).v);
    apply_destroy(restarted);
}

// --- Replies by hand ---

static void open_unanswered(uint64_t after) {
    lost_type = PEER_WATCH;
    world->lose = lose_type;
    open_range(1, after, KEY("b"), KEY("d"));
    world_run(world, 1);
}

static struct command_watch last_request(void) {
    struct command_watch request;
    assert_int_equal(command_watch_decode(slice_make(lost, lost_size), &request), STATUS_OK);
    return request;
}

static void reply_from(uint32_t node, struct command_changes page) {
    struct buf body;
    buf_init(&body, sizeof(lost));
    struct codec_writer w = codec_rewrite(&body);
    page.feed = last_request().feed;
    page.number = last_request().number;
    command_changes_encode(&w, &page);
    assert_int_equal(
        watches_on_page(&world_node(world, 1)->watches, (struct node_id){node}, buf_slice(&body)),
        STATUS_OK);
    buf_deinit(&body);
    world_run(world, 200);
}

// Regression: the feed left its replica, and the scan there, each time it asked such a standby.
static void test_a_standby_without_the_shard_does_not_move_the_feed(void **state) {
    (void)state;
    open_unanswered(10);
    reply_from(3, (struct command_changes){.state = COMMAND_CHANGES_REFUSED});
    assert_int_equal(last_request().number, 1);
    reply_from(1, (struct command_changes){.state = COMMAND_CHANGES_REFUSED});
    assert_int_equal(last_request().number, 2);
}

static void test_a_lagging_replica_does_not_end_a_restore(void **state) {
    (void)state;
    open_unanswered(10);
    reply_from(1, (struct command_changes){.next = {.ts = {30}}, .gap = {{20}, HLC_MAX}});
    reply_from(2, (struct command_changes){.next = {.ts = {30}}});
    assert_int_equal(watch_resolved(watch).v, 30);
    assert_int_equal(watch_snapshot(watch).v, 20);
    reply_from(2, (struct command_changes){.next = {.ts = {40}}, .gap = {{20}, {40}}});
    assert_int_equal(watch_snapshot(watch).v, 40);
}

static void test_a_watch_delivers_in_order_with_memory_for_one_change(void **state) {
    (void)state;
    const struct slice keys[] = {KEY("c"), KEY("x"), KEY("d")};
    struct watches *table = &world_node(world, 4)->watches;
    table->prefetched.capacity = table->urgent.capacity = 1;
    open_at(4, 0);
    for (uint32_t round = 0; round < 2; round++) {
        for (uint32_t i = 0; i < 12; i++) {
            (void)put(keys[i % 3], &LETTERS[i]);
        }
        world_run(world, 4000);
        assert_false(watch_is_stalled(watch));
        assert_in_range(table->prefetched.used, 1, 64);
        assert_int_equal(table->urgent.used, 0);
        assert_string_equal(within(2000), "abcdefghijkl");
        assert_int_equal(table->prefetched.used + table->urgent.used, round);
        fair_pool_charge(&table->prefetched, 1, 1);  // another client's watch takes it all
    }
    assert_true(mark_count("watch.page_dropped") > 0);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_watch_delivers_in_order_with_memory_for_one_change,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(
            test_a_change_passes_an_idle_shard_and_an_idle_watch_costs_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(test_what_is_prepared_holds_later_changes_back, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_walks_find_what_the_notes_have_lost, setup, teardown),
        cmocka_unit_test_setup_teardown(test_an_expiry_comes_with_its_put_and_is_no_change, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_commit_of_several_pages_is_resolved_behind_the_last,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(
            test_a_watch_from_now_has_the_next_commit_of_a_leader_whose_clock_is_behind, setup,
            teardown),
        cmocka_unit_test_setup_teardown(test_a_watch_from_now_opens_once_its_clock_is_corrected,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_resumed_watch_goes_idle_once_its_clock_is_corrected,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_lost_page_is_asked_for_again_and_counts_once, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_replica_without_a_leader_is_left_for_another, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_replica_that_falls_behind_is_left_for_another, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_change_after_a_long_idle_period_passes_a_lost_leader,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_lazy_watch_is_idle_only_while_it_waits_for_no_shard,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_notes_end_with_the_state_that_they_are_of, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_the_oldest_start_suits_all_shards, setup, teardown),
        cmocka_unit_test_setup_teardown(test_the_oldest_start_never_moves, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_watch_from_below_the_frontier_cannot_go_on, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_expirations_arrive_in_order_on_idle_shards, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_an_overwritten_value_does_not_expire, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_commit_at_the_expiry_time_replaces_the_expiry, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_more_expirations_than_fit_in_memory, setup, teardown),
        cmocka_unit_test_setup_teardown(
            test_a_watch_opens_during_its_expiry_scan_and_misses_no_write, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_restart_forgets_the_expiry_bound_until_a_sweep,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_standby_without_the_shard_does_not_move_the_feed,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_lagging_replica_does_not_end_a_restore, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
