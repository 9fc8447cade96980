// SPDX-License-Identifier: Apache-2.0
// Shard merges in the store.
#include "txn/apply/apply_absorb.h"

#include "dataplane/shard/shard_range.h"
#include "tests/unit/txn/apply/absorb_fixture.h"
#include "txn/apply/apply_sweep.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

// --- CEDE ---

static void test_cede_waits_for_prepared_transactions(void **state) {
    (void)state;
    prepare(1, 1, "xz");
    assert_int_equal(cede('m'), STATUS_ABORTED_RETRY);
    (void)resolve('x', 1, 1, COMMAND_DECIDE_COMMIT);
    assert_int_equal(cede('m'), STATUS_OK);
}

static void test_cede_waits_for_a_pin_to_expire(void **state) {
    (void)state;
    struct err err;
    retain('m', (struct command_retain){COMMAND_RETAIN_PIN, .id = 1, .ttl_us = HOUR_US,
                                        .owner = "nightly"});
    assert_int_equal(cede('m'), STATUS_ABORTED_RETRY);
    assert_int_equal(apply_may_merge(lazy.apply, shard_of('m'), lazy.clock, &err),
                     STATUS_FAILED_PRECONDITION);
    assert_non_null(strstr(err.message, "nightly"));
    lazy.clock = hlc_add_us(lazy.clock, HOUR_US);
    assert_int_equal(cede('m'), STATUS_OK);
}

static void test_a_fenced_shard_does_not_cede(void **state) {
    (void)state;
    struct codec_writer w = codec_rewrite(&message);
    command_fence_order_encode(
        &w, &(struct command_fence_order){COMMAND_FENCE_RAISE, .restore = {5, 1}});
    assert_int_equal(submit('m', buf_slice(&message)).status, STATUS_OK);
    assert_int_equal(cede('m'), STATUS_ABORTED_RETRY);
}

static void test_a_shard_stays_ceded_after_a_snapshot_and_a_restart(void **state) {
    (void)state;
    assert_int_equal(cede('m'), STATUS_OK);
    send_snapshot('m');
    restart();
    assert_int_equal(commit(1, OPS(PUT("x", "late"))).status, STATUS_STALE_SHARD_MAP);
    assert_string_equal(fixture_get(&eager, "x"), "-");
}

// --- Transactions ---

static void test_absorb_resolves_transactions_of_both_shards(void **state) {
    (void)state;
    prepare(1, 1, "ax");
    commit_part(1, 1, "xa");
    prepare(2, 1, "by");
    prepare(3, 1, "cz");
    (void)resolve('x', 3, 2, COMMAND_DECIDE_PROBE);
    merge('m');
    restart();
    assert_string_equal(fixture_get(&eager, "a"), "prepared");
    assert_int_equal(resolve('y', 2, 1, COMMAND_DECIDE_PROBE), COMMAND_TXN_ABORTED);
    assert_int_equal(resolve('c', 3, 1, COMMAND_DECIDE_PROBE), COMMAND_TXN_PREPARED);
}

static void test_a_crash_leaves_both_shards_or_the_union(void **state) {
    (void)state;
    prepare(1, 1, "ax");
    commit_part(1, 1, "xa");
    assert_int_equal(cede('m'), STATUS_OK);
    const struct shard_id right = shard_of('m');
    const uint64_t before = sim_engine_sequence(eager.engine);
    absorb('m');
    fixture_close(&eager);
    sim_engine_crash_at(eager.engine, before + 1);
    open_store(&eager, eager.engine);
    expect_equal_stores(shard_of('a'));
    assert_int_equal(apply_range(eager.apply, right).epoch, 0);
    assert_true(eager.machine->hollow(eager.apply, right));
}

static void test_a_commit_wins_over_an_inherited_abort(void **state) {
    (void)state;
    (void)resolve('x', 1, 1, COMMAND_DECIDE_PROBE);
    assert_int_equal(split('t'), STATUS_OK);
    commit_part(1, 2, "xz");
    send_snapshot('m');
    merge('t');
    assert_int_equal(state_of('x', 1), COMMAND_TXN_COMMITTED);
}

static void test_a_commit_hides_a_later_rejection_for_good(void **state) {
    (void)state;
    assert_int_equal(commit(1, OPS(PUT("x", "1"))).status, STATUS_OK);
    assert_int_equal(commit(2, OPS(PUT("x", "2"))).status, STATUS_OK);
    pass_hours('a', 10);
    (void)resolve('a', 1, 1, COMMAND_DECIDE_SETTLE);
    merge('m');
    assert_int_equal(commit(1, OPS(PUT("x", "1"))).status, STATUS_OK);
    assert_string_equal(fixture_get(&eager, "x"), "2");
    pass_hours('a', 15);
    collect(100);
    assert_int_equal(outcome_of('x', 1), STATUS_NOT_FOUND);
}

static void test_an_expired_commit_hides_nothing(void **state) {
    (void)state;
    (void)commit(1, OPS(PUT("x", "1")));
    pass_hours('x', 25);
    collect(100);
    (void)resolve('a', 1, 1, COMMAND_DECIDE_SETTLE);
    merge('m');
    assert_int_equal(outcome_of('a', 1), STATUS_CANCELLED);
}

static void test_the_outcomes_of_a_home_outlast_a_jump_and_a_merge(void **state) {
    (void)state;
    const struct command_mutation put = {COMMAND_PUT, .key = letter_key('x')};
    struct codec_writer w = codec_rewrite(&message);
    command_commit_encode(
        &w, &(struct command_commit){fixture_id(1), .mutation_count = 1, .mutations = &put});
    assert_int_equal(submit('x', buf_slice(&message)).status, STATUS_OK);
    pass_hours('x', 100);
    merge('m');
    assert_int_equal(outcome_of('x', 1), STATUS_OK);
}

static void test_a_forgotten_record_stays_forgotten(void **state) {
    (void)state;
    commit_part(1, 1, "xz");
    assert_int_equal(split('t'), STATUS_OK);
    (void)resolve('x', 1, 1, COMMAND_DECIDE_FORGET);
    merge('t');
    pass_hours('x', 25);
    assert_int_equal(state_of('x', 1), COMMAND_TXN_NONE);
}

static void test_merged_participants_both_wait_for_forget(void **state) {
    (void)state;
    prepare(1, 1, "ax");
    commit_part(1, 1, "xa");
    merge('m');
    assert_int_equal(split('m'), STATUS_OK);
    pass_hours('a', 25);
    pass_hours('x', 25);
    collect(100);
    assert_int_equal(state_of('a', 1), COMMAND_TXN_COMMITTED);
    assert_int_equal(state_of('x', 1), COMMAND_TXN_COMMITTED);
}

// A client has used each id for two requests. The recovery of either must find its commit.
static void test_two_transactions_with_one_id_stay_atomic(void **state) {
    (void)state;
    commit_part(1, 1, "az");
    commit_part(1, 2, "xz");
    prepare(2, 1, "bz");
    commit_part(2, 2, "yz");
    merge('m');
    restart();
    assert_int_equal(resolve('a', 1, 1, COMMAND_DECIDE_PROBE), COMMAND_TXN_COMMITTED);
    assert_int_equal(resolve('y', 2, 2, COMMAND_DECIDE_PROBE), COMMAND_TXN_COMMITTED);
    (void)resolve('x', 1, 2, COMMAND_DECIDE_FORGET);
    (void)resolve('b', 2, 1, COMMAND_DECIDE_ABORT);
    pass_hours('a', 25);
    collect(100);
    assert_int_equal(resolve('a', 1, 1, COMMAND_DECIDE_PROBE), COMMAND_TXN_COMMITTED);
    assert_int_equal(resolve('y', 2, 2, COMMAND_DECIDE_PROBE), COMMAND_TXN_COMMITTED);
    assert_int_equal(resolve('b', 2, 1, COMMAND_DECIDE_PROBE), COMMAND_TXN_ABORTED);
}

static void forget_up_to(char at, uint64_t txn, uint64_t attempt, struct hlc_ts resolved) {
    struct codec_writer w = codec_rewrite(&message);
    command_resolve_begin(&w, 1);
    command_resolution_encode(&w, &(struct command_resolution){.txn = fixture_id(txn),
                                                               .attempt = {attempt, 7},
                                                               .decision = COMMAND_DECIDE_FORGET,
                                                               .commit = resolved});
    assert_int_equal(submit(at, buf_slice(&message)).status, STATUS_OK);
}

static void note_unforgotten(void *ctx, const struct apply_unforgotten *found) {
    *(struct apply_unforgotten *)ctx = *found;
}

// Regression: the record stayed forever. After a split it kept its closed space, and so no later
// record of either half was dropped.
static void test_rivals_go_once_they_are_resolved(void **state) {
    (void)state;
    prepare(1, 1, "bz");
    const struct hlc_ts before = lazy.clock;
    commit_part(1, 2, "yz");
    merge('m');
    (void)resolve('b', 1, 1, COMMAND_DECIDE_ABORT);
    assert_int_equal(split('m'), STATUS_OK);
    pass_hours('a', 25);
    forget_up_to('y', 1, 1, before);
    assert_int_equal(resolve('y', 1, 2, COMMAND_DECIDE_PROBE), COMMAND_TXN_COMMITTED);
    collect(100);
    collect(100);
    pass_hours('a', 1);
    pass_hours('y', 1);
    struct apply_unforgotten found = {0};
    apply_on_unforgotten(eager.apply, (struct apply_unforgotten_sink){note_unforgotten, &found});
    collect(100);
    for (struct apply_sweep *sweep; (sweep = apply_sweep_begin(eager.apply)) != NULL;) {
        while (!apply_sweep_is_over(sweep)) {
            (void)apply_sweep_step(sweep);
        }
        apply_sweep_end(eager.apply, sweep);
    }
    assert_true(hlc_before(before, found.commit));
    forget_up_to('y', 1, found.attempt.number, found.commit);
    restart();
    assert_int_equal(state_of('y', 1), COMMAND_TXN_NONE);
}

// --- Garbage ---

static void test_the_union_has_the_higher_gc_threshold(void **state) {
    (void)state;
    prepare(1, 1, "az");
    prepare(2, 1, "bx");
    raise_gc('x');
    const struct hlc_ts gc = apply_gc(lazy.apply, shard_of('x'));
    assert_int_equal(cede_below('m', apply_gc(lazy.apply, shard_of('a'))), STATUS_ABORTED_RETRY);
    assert_false(apply_may_absorb(lazy.apply, shard_of('a'), shard_of('x')));
    (void)resolve('a', 1, 1, COMMAND_DECIDE_ABORT);
    assert_true(apply_may_absorb(lazy.apply, shard_of('a'), shard_of('x')));
    merge('m');
    assert_int_equal(apply_gc(lazy.apply, shard_of('a')).v, gc.v);
}

static void test_filters_wait_for_a_flush_that_covers_the_absorb(void **state) {
    (void)state;
    (void)commit(1, OPS(PUT("x", "1")));
    (void)commit(2, OPS(PUT("x", "2")));
    raise_gc('a');
    apply_flush_begin(eager.apply);
    sim_engine_make_durable(eager.engine, sim_engine_sequence(eager.engine));
    merge('m');
    apply_flush_done(eager.apply, true);
    assert_int_equal(fixture_compact(&eager), 0);
    fixture_flush(&eager);
    assert_int_equal(fixture_compact(&eager), 1);
}

static void test_an_idle_union_frees_expired_keys(void **state) {
    (void)state;
    const struct hlc_ts expires = hlc_add_us(lazy.clock, HOUR_US);
    (void)commit(1, OPS(PUT_UNTIL("x", "1", expires.v)));
    raise_gc('x');
    merge('m');
    fixture_flush(&eager);
    for (struct apply_sweep *sweep; (sweep = apply_sweep_begin(eager.apply)) != NULL;) {
        while (!apply_sweep_is_over(sweep)) {
            (void)apply_sweep_step(sweep);
        }
        apply_sweep_end(eager.apply, sweep);
    }
    struct hlc_ts want;
    assert_true(apply_frontier_due(eager.apply, shard_of('x'), hlc_wall_us(expires) + HOUR_US, 1000,
                                   &want));
    assert_int_equal(want.v, expires.v);
}

// Otherwise its values would survive a purge.
static void test_a_resolution_overwrites_the_only_copy_of_a_prepare(void **state) {
    (void)state;
    prepare(1, 1, "az");
    merge('m');
    assert_int_equal(resolve('a', 1, 1, COMMAND_DECIDE_COMMIT), COMMAND_TXN_COMMITTED);
    struct engine_cursor *cursor = engine_cursor_create(lazy.engine, ENGINE_LOCAL);
    for (engine_cursor_seek(cursor, SLICE_EMPTY); engine_cursor_valid(cursor);
         engine_cursor_next(cursor)) {
        const struct slice value = engine_cursor_value(cursor);
        assert_null(memmem(value.data, value.size, "prepared", strlen("prepared")));
    }
    engine_cursor_destroy(cursor);
}

static void test_merged_spaces_leave_nothing_behind(void **state) {
    (void)state;
    for (uint64_t txn = 1; txn <= 40; txn++) {
        (void)commit(txn, OPS(PUT(txn % 2 ? "a" : "x", "1")));
        merge('m');
        assert_int_equal(split('m'), STATUS_OK);
    }
    merge('m');
    assert_int_equal(outcome_of('x', 1), STATUS_OK);
    pass_hours('a', 25);
    collect(100);
    assert_int_equal(sim_engine_digest_range(eager.engine, ENGINE_LOCAL, SLICE_LITERAL("\x11"),
                                             SLICE_LITERAL("\x12")),
                     0);
}

// --- Continuous backups ---

// Returns the number of changes in the first shard's journal, or -1 if that does not reach back.
static int count_changes(struct hlc_ts after) {
    struct codec_writer w = codec_rewrite(&message);
    const enum status st = apply_records_page(
        eager.apply, shard_of('a'), &(struct command_export){.at = lazy.clock, .after = after}, &w);
    if (st == STATUS_SNAPSHOT_TOO_OLD) { return -1; }
    struct command_export_page page;
    struct codec_reader r;
    int count = 0;
    assert_int_equal(command_export_page_decode(buf_slice(&message), &page), STATUS_OK);
    codec_reader_init(&r, page.records);
    for (struct command_record record; command_record_next(&r, &record);) {
        count++;
    }
    return count;
}

static struct hlc_ts only_pin(char key) {
    struct command_space space;
    apply_space(eager.apply, shard_of(key), &space);
    assert_int_equal(space.held.pin_count, 1);
    return space.held.pins[0].at;
}

static void test_the_union_continues_both_journals_and_pins(void **state) {
    (void)state;
    follow('x', 2);
    const struct hlc_ts pinned = only_pin('x');
    follow('a', 1);
    follow('x', 1);
    const struct hlc_ts after = lazy.clock;
    (void)commit(1, OPS(PUT("a", "1")));
    (void)commit(2, OPS(EMIT("x", "1", 0)));
    merge('m');
    send_snapshot('a');
    assert_int_equal(count_changes(after), 3);
    raise_gc('a');
    assert_int_equal(apply_gc(eager.apply, shard_of('x')).v, pinned.v);
}

static void test_half_a_journal_is_none(void **state) {
    (void)state;
    follow('a', 1);
    const struct hlc_ts after = lazy.clock;
    (void)commit(1, OPS(PUT("x", "1")));
    merge('m');
    assert_int_equal(count_changes(after), -1);
}

static void test_cede_waits_while_the_journal_is_large(void **state) {
    (void)state;
    static const uint8_t payload[200000];
    struct buf emit;
    buf_init(&emit, 2 * sizeof(payload));
    struct codec_writer w = codec_rewrite(&emit);
    command_emit_encode(&w,
                        &(struct command_emit){.topic = 1, .payload = {payload, sizeof(payload)}});
    const struct command_mutation mutation = {
        .kind = COMMAND_EMIT, .key = KEY("x"), .value = buf_slice(&emit)};
    follow('x', 1);
    for (uint64_t txn = 1; txn <= 22; txn++) {
        w = codec_rewrite(&message);
        command_commit_encode(&w, &(struct command_commit){.txn = fixture_id(txn),
                                                           .mutation_count = 1,
                                                           .mutations = &mutation});
        assert_int_equal(submit('x', buf_slice(&message)).status, STATUS_OK);
    }
    buf_deinit(&emit);
    assert_int_equal(cede('m'), STATUS_RESOURCE_EXHAUSTED);
    follow('x', 1);
    assert_int_equal(cede('m'), STATUS_OK);
}

// --- Inherited spaces ---

// Two initial shards merge and split again, and the eager store removes the left half.
static int setup_heir(void **state) {
    (void)state;
    for (int i = 0; i < 2; i++) {
        fixture_open(stores[i], sim_engine_create(&(struct sim_engine_options){0}));
        const struct slice bounds[] = {KEY(""), KEY("m"), END};
        for (uint64_t k = 0; k < 2; k++) {
            const struct shard_id id = {FIRST + k};
            apply_set_epoch(stores[i]->apply, id, 1);
            apply_set_range(stores[i]->apply, id, bounds[k], bounds[k + 1]);
        }
    }
    buf_init(&message, 16 << 20);
    last_shard = FIRST + 1;
    assert_int_equal(commit(1, OPS(PUT("a", "1"), DELETE_RANGE("l", "u"))).status, STATUS_OK);
    merge('m');
    assert_int_equal(split('t'), STATUS_OK);
    eager.machine->remove(eager.apply, (struct shard_id){FIRST});
    return 0;
}

static void test_removing_a_shard_again_keeps_inherited_outcomes(void **state) {
    (void)state;
    eager.machine->remove(eager.apply, (struct shard_id){FIRST});
    assert_int_equal(outcome_of('t', 1), STATUS_OK);
    expect_equal_stores(shard_of('t'));
}

// Regression: a crash undid the removal of the log. The shard reopened with its initial range,
// which was free, and then cleared its first space (v12 seed 720219).
static void test_a_shard_cannot_reopen_an_inherited_space(void **state) {
    (void)state;
    const struct shard_id id = {FIRST};
    const struct shard_range initial = {1, KEY(""), KEY("m")};
    assert_false(apply_is_free(eager.apply, id, &initial));
    assert_false(eager.machine->is_free(eager.apply, id, &initial));
    assert_true(
        eager.machine->is_free(eager.apply, id, &(struct shard_range){3, KEY(""), KEY("t")}));
    eager.machine->remove(eager.apply, shard_of('t'));
    assert_true(apply_is_free(eager.apply, id, &initial));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_cede_waits_for_prepared_transactions, setup, teardown),
        cmocka_unit_test_setup_teardown(test_cede_waits_for_a_pin_to_expire, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_fenced_shard_does_not_cede, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_shard_stays_ceded_after_a_snapshot_and_a_restart,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_absorb_resolves_transactions_of_both_shards, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_crash_leaves_both_shards_or_the_union, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_commit_wins_over_an_inherited_abort, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_an_expired_commit_hides_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(test_merged_participants_both_wait_for_forget, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_two_transactions_with_one_id_stay_atomic, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_the_union_has_the_higher_gc_threshold, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_filters_wait_for_a_flush_that_covers_the_absorb, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_an_idle_union_frees_expired_keys, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_resolution_overwrites_the_only_copy_of_a_prepare,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_merged_spaces_leave_nothing_behind, setup, teardown),
        cmocka_unit_test_setup_teardown(test_the_union_continues_both_journals_and_pins, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_half_a_journal_is_none, setup, teardown),
        cmocka_unit_test_setup_teardown(test_removing_a_shard_again_keeps_inherited_outcomes,
                                        setup_heir, teardown),
        cmocka_unit_test_setup_teardown(test_a_shard_cannot_reopen_an_inherited_space, setup_heir,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_cede_waits_while_the_journal_is_large, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_the_outcomes_of_a_home_outlast_a_jump_and_a_merge,
                                        setup_home, teardown),
    };
    const struct CMUnitTest legacy[] = {
        cmocka_unit_test_setup_teardown(test_a_commit_hides_a_later_rejection_for_good, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_forgotten_record_stays_forgotten, setup, teardown),
        cmocka_unit_test_setup_teardown(test_rivals_go_once_they_are_resolved, setup, teardown),
    };
    int failed = 0;
    FIXTURE_RUN_BOTH(failed, tests);
    return failed + cmocka_run_group_tests(legacy, NULL, NULL);
}
