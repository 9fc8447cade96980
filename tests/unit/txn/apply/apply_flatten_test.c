// SPDX-License-Identifier: Apache-2.0
// The cleanup after shard merges frees space and changes no answer.
#include "dataplane/base/mark.h"
#include "dataplane/base/prng.h"
#include "tests/lib/test.h"
#include "tests/unit/txn/apply/absorb_fixture.h"
#include "txn/apply/apply_absorb.h"
#include "txn/apply/apply_sweep.h"

#include <stdint.h>

enum { COMMITS = 20 };

static uint32_t stored_outcomes(void) {
    return (uint32_t)sim_engine_count_range(eager.engine, ENGINE_LOCAL, SLICE_LITERAL("\x11"),
                                            SLICE_LITERAL("\x12"));
}

static void merge_and_split(void) {
    merge('m');
    assert_int_equal(split('m'), STATUS_OK);
}

static void start_copy(void) {
    for (uint64_t txn = 1; txn <= COMMITS; txn++) {
        (void)commit(txn, OPS(PUT("a", "1")));
    }
    for (int i = 0; i < 3; i++) {
        merge_and_split();
    }
    collect(5);
    assert_int_equal(stored_outcomes(), COMMITS + 5);
}

TEST_FIXTURE(setup, teardown);

// Regression: each split or merge restarted the copy, and each half made its own.
TEST(test_splits_and_merges_share_one_copy) {
    start_copy();
    for (int i = 0; i < 3; i++) {
        assert_int_equal(split("bcd"[i]), STATUS_OK);
        merge_and_split();
        collect(5);
    }
    assert_int_equal(stored_outcomes(), COMMITS);
    restart();
    for (const char *at = "abcdm"; *at != 0; at++) {
        assert_int_equal(outcome_of(*at, COMMITS), STATUS_OK);
    }
    for (const char *at = "abcdm"; *at != 0; at++) {
        pass_hours(*at, 25);
        collect(100);
    }
    assert_int_equal(stored_outcomes(), 0);
}

TEST(test_an_abandoned_copy_is_removed) {
    start_copy();
    restart();
    assert_int_equal(apply_flatten(eager.apply, 5, false), APPLY_FLATTEN_IDLE);
    assert_int_equal(stored_outcomes(), COMMITS);
    collect(5);
    eager.machine->remove(eager.apply, shard_of('a'));
    eager.machine->remove(eager.apply, shard_of('m'));
    assert_int_equal(stored_outcomes(), 0);
}

TEST(test_a_full_disk_waits_for_the_outcomes_to_expire) {
    start_copy();
    (void)apply_flatten(eager.apply, 5, false);
    (void)apply_flatten(eager.apply, 5, true);
    assert_int_equal(stored_outcomes(), COMMITS);
    pass_hours('a', 25);
    (void)apply_flatten(eager.apply, 5, false);  // the other half still needs them
    assert_int_equal(stored_outcomes(), COMMITS);
    pass_hours('m', 0);
    (void)apply_flatten(eager.apply, 100, false);
    assert_int_equal(stored_outcomes(), 0);
}

TEST(test_separate_merges_do_not_each_copy_their_ancestor) {
    (void)commit(1, OPS(PUT("a", "1")));
    for (const char *at = "bcdefgh"; *at != 0; at++) {
        assert_int_equal(split(*at), STATUS_OK);
    }
    for (const char *at = "bcdfghe"; *at != 0; at++) {
        merge(*at);
        collect(100);
        assert_int_equal(stored_outcomes(), 1);
    }
}

// The copy leaves a shared space to a sibling for which the outcome has expired. A crash then
// undoes the copy, so compactions must not have followed that sibling.
TEST(test_a_copy_during_a_flush_survives_a_crash) {
    (void)commit(1, OPS(PUT("k", "1")));
    assert_int_equal(split('f'), STATUS_OK);
    for (uint64_t txn = 2; txn <= COMMITS; txn++) {
        (void)commit(txn, OPS(PUT("k", "1")));
    }
    for (int i = 0; i < 3; i++) {
        merge_and_split();
    }
    pass_hours('a', 25);
    apply_flush_begin(eager.apply);
    assert_int_equal(engine_flush(eager.engine), STATUS_OK);
    const uint64_t flushed = sim_engine_sequence(eager.engine);
    const uint64_t copies = mark_count("apply.flattened");
    (void)apply_flatten(eager.apply, 100, true);
    assert_int_equal(mark_count("apply.flattened"), copies + 1);
    apply_flush_done(eager.apply, true);
    (void)fixture_compact(&eager);
    assert_int_equal(outcome_of('k', 1), STATUS_OK);
    fixture_close(&eager);
    sim_engine_crash_at(eager.engine, flushed);
    open_store(&eager, eager.engine);
    assert_int_equal(outcome_of('k', 1), STATUS_OK);
}

TEST(test_a_copy_keeps_the_winner_of_a_later_merge) {
    (void)commit(1, OPS(PUT("x", "1")));
    merge_and_split();
    pass_hours('z', 10);
    (void)resolve('z', 1, 1, COMMAND_DECIDE_SETTLE);
    merge('z');
    pass_hours('a', 15);
    pass_hours('z', 0);
    collect(100);
    assert_int_equal(outcome_of('z', 1), STATUS_NOT_FOUND);
}

static void count_report(void *ctx, const struct apply_unforgotten *record) {
    assert_true(txn_id_equal(record->txn, fixture_id(1)));
    ++*(int *)ctx;
}

TEST(test_a_shard_that_keeps_merging_reports_unforgotten_records) {
    int reports = 0;
    commit_part(1, 1, "az");
    commit_part(2, 1, "bz");
    pass_hours('a', 25);
    merge('m');
    (void)resolve('b', 2, 1, COMMAND_DECIDE_FORGET);
    apply_on_unforgotten(eager.apply, (struct apply_unforgotten_sink){count_report, &reports});
    collect(100);
    assert_int_equal(reports, 1);
}

// --- At random ---

static void random_transaction(struct prng *prng, char at) {
    const uint64_t txn = prng_between(prng, 1, 6);
    const char key[] = {at, 0};
    struct apply_txn_view view;
    apply_txn_look(lazy.apply, shard_of(at), fixture_id(txn), &view);
    if (view.state == COMMAND_TXN_COMMITTED) {
        (void)resolve(at, txn, view.attempt.number, COMMAND_DECIDE_FORGET);
    } else if (prng_chance(prng, 1, 3)) {
        (void)commit(txn, OPS(prng_chance(prng, 1, 2) ? ABSENT(key) : EXISTS(key), PUT(key, "1")));
    } else if (view.state != COMMAND_TXN_PREPARED) {
        view.attempt.number = lazy.clock.v;
        prepare(txn, view.attempt.number, (char[]){at, prng_chance(prng, 1, 2) ? 'y' : 'z'});
    }
    if (state_of(at, txn) == COMMAND_TXN_PREPARED && prng_chance(prng, 9, 10)) {
        (void)resolve(at, txn, view.attempt.number,
                      prng_chance(prng, 2, 3) ? COMMAND_DECIDE_COMMIT : COMMAND_DECIDE_ABORT);
    }
}

static void random_step(struct prng *prng) {
    const char at = "agmt"[prng_below(prng, 4)];
    const uint64_t choice = prng_below(prng, 20);
    if (choice < 8) {
        random_transaction(prng, at);
    } else if (choice < 12 && at != 'a') {
        if (split(at) == STATUS_INVALID_ARGUMENT && cede(at) == STATUS_OK) { absorb(at); }
    } else if (choice < 15) {
        pass_hours(at, prng_below(prng, 9));
    } else if (choice < 18) {
        collect((uint32_t)prng_between(prng, 1, 20));
    } else if (choice < 19) {
        send_snapshot(at);
    } else {
        restart();
    }
}

TEST(test_the_layout_of_spaces_changes_no_answer) {
    mark_reset_all();
    for (uint64_t seed = 1; seed <= 40; seed++) {
        struct prng prng;
        prng_init(&prng, seed);
        for (int step = 0; step < 200; step++) {
            random_step(&prng);
        }
        assert_int_equal(teardown(NULL) + setup(NULL), 0);
    }
    assert_true(mark_count("apply.flattened") > 40 && mark_count("apply.absorb_resolves") > 0);
}

void test_program_setup(void) {
    fixture_version = 0;  // receipts need no copies
}
