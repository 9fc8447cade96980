// SPDX-License-Identifier: Apache-2.0
// Receipts follow their keys through splits, merges and snapshots, and expire alike everywhere.
#include "dataplane/base/mark.h"
#include "dataplane/base/prng.h"
#include "tests/lib/fake_jobs.h"
#include "tests/lib/test.h"
#include "tests/unit/txn/apply/absorb_fixture.h"
#include "txn/apply/apply_absorb.h"
#include "txn/apply/apply_preview.h"
#include "txn/apply/apply_reads.h"
#include "txn/apply/apply_sweep.h"

#include <stdint.h>
#include <string.h>

enum { RECEIPTS = 0x1E, PREPARED = 0x1F, OUTCOMES = 0x11, RECORDS = 0x14 };

static uint64_t stored(uint8_t kind) {
    const uint8_t bounds[] = {kind, (uint8_t)(kind + 1)};
    return sim_engine_count_range(eager.engine, ENGINE_LOCAL, slice_make(bounds, 1),
                                  slice_make(bounds + 1, 1));
}

static void raise_watermark(char at) {
    struct codec_writer w = codec_rewrite(&message);
    command_resolve_begin(&w, 1);
    command_resolution_encode(
        &w, &(struct command_resolution){
                fixture_id(999), {1, 0}, .decision = COMMAND_DECIDE_FORGET, .commit = lazy.clock});
    assert_int_equal(submit(at, buf_slice(&message)).status, STATUS_OK);
}

static bool watermark_is_due(char at) {
    return apply_watermark_due(eager.apply, shard_of(at), hlc_wall_us(lazy.clock));
}

static int setup_receipts(void **state) {
    fixture_version = CLUSTER_VERSION_RECEIPT_KEYS;
    return setup(state);
}

TEST_FIXTURE(setup_receipts, teardown);

TEST(test_a_cross_shard_commit_leaves_one_record) {
    for (uint64_t attempt = 1; attempt <= 3; attempt++) {
        prepare(1, attempt, "an");
        assert_int_equal(resolve('a', 1, attempt, COMMAND_DECIDE_ABORT), COMMAND_TXN_ABORTED);
    }
    prepare(1, 4, "an");
    assert_int_equal(stored(PREPARED), 1);
    restart();
    assert_int_equal(state_of('a', 1), COMMAND_TXN_PREPARED);
    assert_int_equal(resolve('a', 1, 4, COMMAND_DECIDE_COMMIT), COMMAND_TXN_COMMITTED);
    assert_int_equal(stored(RECEIPTS), 1);
    assert_int_equal(stored(PREPARED) + stored(OUTCOMES) + stored(RECORDS), 0);
    assert_int_equal(outcome_of('a', 1), STATUS_OK);
    assert_int_equal(resolve('a', 1, 3, COMMAND_DECIDE_PROBE), COMMAND_TXN_ABORTED);
}

// Regression: each descendant's snapshot had all outcomes of its ancestor.
TEST(test_snapshots_of_descendants_have_each_receipt_once) {
    const char *keys[] = {"a", "b", "c", "d"};
    for (uint64_t txn = 0; txn < 40; txn++) {
        assert_int_equal(commit(txn, OPS(PUT(keys[txn % 4], "1"))).status, STATUS_OK);
    }
    for (int i = 1; i < 4; i++) {
        assert_int_equal(split(keys[i][0]), STATUS_OK);
    }
    for (int i = 0; i < 4; i++) {
        send_snapshot(keys[i][0]);
    }
    assert_int_equal(stored(RECEIPTS), 40);
    for (uint64_t txn = 0; txn < 40; txn++) {
        assert_int_equal(outcome_of(keys[txn % 4][0], txn), STATUS_OK);
    }
}

// An idle step may only have passed over another shard.
static void fold(char checked) {
    for (int idle = 0; idle < 16;) {
        idle = apply_flatten(eager.apply, 7, true) == APPLY_FLATTEN_IDLE ? idle + 1 : 0;
        if (idle == 0) { expect_equal_stores(shard_of(checked)); }
    }
}

// Regression: each move between a split and a merge left another copy, and another space to search.
TEST(test_moves_and_merges_do_not_multiply_receipts) {
    enum { COUNT = 40, ROUNDS = 20 };
    const uint64_t folded = mark_count("apply.inherited_space_folded");
    assert_int_equal(commit(0, OPS(PUT("a", "1"))).status, STATUS_OK);
    for (const char *idle = "ghijkl"; *idle != '\0'; idle++) {
        assert_int_equal(split(*idle), STATUS_OK);
    }
    for (uint64_t txn = 1; txn < COUNT + ROUNDS; txn++) {
        assert_int_equal(commit(txn, OPS(PUT(txn % 2 == 0 ? "a" : "f", "1"))).status, STATUS_OK);
        if (txn < COUNT) { continue; }
        assert_int_equal(split('f'), STATUS_OK);
        send_snapshot('f');
        merge('f');
        (void)apply_flatten(eager.apply, 3, true);
        if (txn % 3 == 0) { restart(); }
        fold('a');
        assert_in_range(stored(RECEIPTS), txn + 1, 2 * (txn + 1));
    }
    assert_true(mark_count("apply.inherited_space_folded") > folded);
    for (uint64_t txn = 0; txn < COUNT + ROUNDS; txn++) {
        assert_int_equal(outcome_of('a', txn), STATUS_OK);
    }
}

// Regression: only a space with one heir was folded, but merges spread each space to the neighbors.
TEST(test_shared_spaces_do_not_multiply_receipts) {
    enum { COUNT = 40, ROUNDS = 20 };
    assert_int_equal(split('d'), STATUS_OK);
    assert_int_equal(split('h'), STATUS_OK);
    for (uint64_t txn = 0; txn < COUNT + ROUNDS; txn++) {
        assert_int_equal(commit(txn, OPS(PUT("f", "1"))).status, STATUS_OK);
        if (txn < COUNT) { continue; }
        send_snapshot('f');
        for (const char *at = "dh"; *at != '\0'; at++) {
            merge(*at);
            assert_int_equal(split(*at), STATUS_OK);
        }
        fold('f');
        assert_in_range(stored(RECEIPTS), txn + 1, 6 * (txn + 1));
    }
    for (uint64_t txn = 0; txn < COUNT + ROUNDS; txn++) {
        assert_int_equal(outcome_of('f', txn), STATUS_OK);
    }
}

TEST(test_a_chain_of_splits_copies_no_receipt) {
    const char *keys[] = {"a", "b", "c", "d", "e", "f", "g", "h"};
    const uint64_t folded = mark_count("apply.inherited_space_folded");
    for (uint64_t txn = 0; txn < 7; txn++) {
        assert_int_equal(commit(txn, OPS(PUT(keys[txn], "1"), PUT("h", "1"))).status, STATUS_OK);
        assert_int_equal(split(keys[txn + 1][0]), STATUS_OK);
        fold('a');
    }
    assert_int_equal(mark_count("apply.inherited_space_folded"), folded);
}

// Regression: a union listed its ancestor's space once for each piece.
TEST(test_merging_back_copies_no_receipt) {
    const char *keys[] = {"a", "b", "c", "d", "e", "f", "g", "h"};
    const uint64_t folded = mark_count("apply.inherited_space_folded");
    for (uint64_t txn = 0; txn < 8; txn++) {
        assert_int_equal(commit(txn, OPS(PUT(keys[txn], "1"))).status, STATUS_OK);
    }
    for (int i = 1; i < 8; i++) {
        assert_int_equal(split(keys[i][0]), STATUS_OK);
    }
    for (int i = 0; i < 7; i++) {
        merge("cegbfdh"[i]);
    }
    fold('a');
    assert_int_equal(mark_count("apply.inherited_space_folded"), folded);
    assert_int_equal(stored(RECEIPTS), 8);
    for (uint64_t txn = 0; txn < 8; txn++) {
        assert_int_equal(outcome_of('a', txn), STATUS_OK);
    }
}

// Regression: the other heir's horizon governed the space, though a crash brought this one back.
TEST(test_a_space_dropped_during_a_flush_survives_a_crash) {
    assert_int_equal(commit(1, OPS(PUT("a", "1"))).status, STATUS_OK);
    pass_hours('a', 10);
    assert_int_equal(commit(2, OPS(PUT("k", "1"))).status, STATUS_OK);
    assert_int_equal(split('f'), STATUS_OK);
    pass_hours('f', 20);
    apply_flush_begin(eager.apply);
    assert_int_equal(engine_flush(eager.engine), STATUS_OK);
    const uint64_t flushed = sim_engine_sequence(eager.engine);
    pass_hours('a', 20);
    (void)apply_collect(eager.apply, 100);
    apply_flush_done(eager.apply, true);
    (void)fixture_compact(&eager);
    fixture_close(&eager);
    sim_engine_crash_at(eager.engine, flushed);
    open_store(&eager, eager.engine);
    struct command_outcome outcome;
    assert_int_equal(apply_outcome(eager.apply, shard_of('a'), fixture_id(1), &outcome), STATUS_OK);
}

TEST(test_a_legacy_space_dropped_during_a_flush_survives_a_crash) {
    fixture_version = 0;
    test_a_space_dropped_during_a_flush_survives_a_crash(state);
}

TEST(test_every_key_of_a_request_keeps_its_outcome) {
    assert_int_equal(commit(1, OPS(ABSENT("k"), PUT("b", "1"))).status, STATUS_OK);
    assert_int_equal(commit(2, OPS(EXISTS("k"), PUT("b", "2"))).status, STATUS_CONDITION_FAILED);
    assert_int_equal(commit(1, OPS(PUT("a", "other"))).status, STATUS_INVALID_ARGUMENT);
    assert_int_equal(split('f'), STATUS_OK);
    send_snapshot('k');
    for (const char *at = "bk"; *at != 0; at++) {
        assert_int_equal(outcome_of(*at, 1), STATUS_OK);
        assert_int_equal(outcome_of(*at, 2), STATUS_CONDITION_FAILED);
    }
    assert_int_equal(commit(1, OPS(PUT("k", "other"))).status, STATUS_INVALID_ARGUMENT);
}

static bool is_stored(const char *text) {
    bool found = false;
    struct engine_cursor *cursor = engine_cursor_create(eager.engine, ENGINE_LOCAL);
    engine_cursor_seek(cursor, (struct slice){(const uint8_t[]){RECEIPTS}, 1});
    for (; engine_cursor_valid(cursor) && engine_cursor_key(cursor).data[0] == RECEIPTS;
         engine_cursor_next(cursor)) {
        const struct slice value = engine_cursor_value(cursor);
        found |= memmem(value.data, value.size, text, strlen(text)) != NULL;
    }
    engine_cursor_destroy(cursor);
    return found;
}

static void widen(char at) {
    raise_gc(at);
    retain(at,
           (struct command_retain){COMMAND_RETAIN_WIDEN, .at = apply_gc(lazy.apply, shard_of(at))});
}

TEST(test_a_purge_removes_the_keys_and_keeps_the_outcomes) {
    (void)commit(1, OPS(PUT("alice", "1")));
    (void)commit(2, OPS(PUT("kim", "1")));
    assert_int_equal(split('f'), STATUS_OK);
    (void)commit(3, OPS(PUT("bert", "1")));
    assert_true(is_stored("alice") && is_stored("kim") && is_stored("bert"));
    assert_true(apply_receipts_follow_keys(eager.apply, shard_of('a')));
    widen('a');
    widen('f');
    restart();
    (void)commit(4, OPS(PUT("dora", "1")));
    for (const char *at = "af"; *at != 0; at++) {
        assert_false(apply_purge_receipts(eager.apply, shard_of(*at)));
        fold(*at);
        assert_true(apply_purge_receipts(eager.apply, shard_of(*at)));
    }
    assert_false(is_stored("alice") || is_stored("kim") || is_stored("bert"));
    assert_int_equal(split('c'), STATUS_OK);
    for (const char *at = "ac"; *at != 0; at++) {
        assert_int_equal(outcome_of(*at, 1), STATUS_OK);
        assert_int_equal(outcome_of(*at, 2), STATUS_NOT_FOUND);
        assert_int_equal(outcome_of(*at, 3), STATUS_OK);
    }
    assert_int_equal(outcome_of('a', 4), STATUS_NOT_FOUND);
    assert_false(apply_receipts_follow_keys(eager.apply, shard_of('a')));
    pass_hours('a', 25);
    assert_true(apply_receipts_follow_keys(eager.apply, shard_of('a')));
}

// Regression: only the shards that had split or merged were rewritten, so a purge never ended.
TEST(test_a_purge_rewrites_a_shard_that_never_split) {
    (void)commit(1, OPS(PUT("alice", "1")));
    widen('a');
    assert_false(apply_purge_receipts(eager.apply, shard_of('a')));
    fold('a');
    assert_true(apply_purge_receipts(eager.apply, shard_of('a')));
    assert_false(is_stored("alice"));
}

// A commit up to the time of the purge may still be prepared, and would keep its keys.
TEST(test_a_purge_waits_for_the_gc_threshold) {
    (void)commit(1, OPS(PUT("alice", "1")));
    retain('a', (struct command_retain){COMMAND_RETAIN_WIDEN, .at = lazy.clock});
    assert_int_equal(apply_purge_shard(eager.apply, shard_of('a')).held->receipts.purged.v, 0);
}

// Regression: the name of a purged key stayed in its receipts.
TEST(test_a_receipt_of_version_13_keeps_two_bytes_beyond_a_boundary) {
    fixture_version = CLUSTER_VERSION_RECEIPT_KEYS - 1;
    (void)commit(1, OPS(PUT("mallory", "1")));
    assert_true(is_stored("mal"));
    assert_false(is_stored("mall"));
    fixture_version = CLUSTER_VERSION_RECEIPT_KEYS;
    (void)commit(2, OPS(PUT("mallory", "2")));
    assert_true(is_stored("mallory"));
    assert_false(apply_receipts_follow_keys(eager.apply, shard_of('m')));
}

// The request may still be in flight, and its keys are unknown.
TEST(test_a_settled_id_stays_settled_in_both_halves) {
    assert_int_equal(resolve('a', 1, 1, COMMAND_DECIDE_SETTLE), COMMAND_TXN_ABORTED);
    assert_int_equal(split('f'), STATUS_OK);
    send_snapshot('k');
    assert_int_equal(commit(1, OPS(PUT("k", "late"))).status, STATUS_CANCELLED);
}

TEST(test_a_commit_is_kept_until_the_watermark_passes) {
    commit_part(1, 1, "an");
    assert_false(watermark_is_due('a'));
    assert_int_equal(split('f'), STATUS_OK);
    pass_hours('a', 50);
    pass_hours('f', 0);
    raise_watermark('f');
    collect(100);
    assert_int_equal(outcome_of('a', 1), STATUS_NOT_FOUND);
    assert_int_equal(resolve('a', 1, 1, COMMAND_DECIDE_PROBE), COMMAND_TXN_COMMITTED);
    restart();
    assert_true(watermark_is_due('a'));
    assert_false(watermark_is_due('a'));  // not at every check
    assert_false(watermark_is_due('f'));

    const uint64_t raised = mark_count("apply.watermark");
    const uint64_t expired = mark_count("apply.inherited_space_expired");
    raise_watermark('a');
    assert_true(mark_count("apply.watermark") > raised);
    assert_int_equal(state_of('a', 1), COMMAND_TXN_NONE);
    (void)apply_collect(eager.apply, 1);
    assert_true(mark_count("apply.inherited_space_expired") > expired);
    assert_int_equal(stored(RECEIPTS), 0);
    pass_hours('a', 50);
    assert_false(watermark_is_due('a'));
}

TEST(test_compactions_drop_expired_receipts) {
    (void)commit(1, OPS(PUT("a", "1")));
    commit_part(2, 1, "bn");
    pass_hours('a', 23);
    (void)commit(3, OPS(PUT("a", "2")));
    raise_watermark('a');
    collect(1);
    assert_int_equal(stored(RECEIPTS), 3);
    pass_hours('a', 2);
    collect(1);
    assert_int_equal(stored(RECEIPTS), 1);
}

TEST(test_two_commits_with_one_id_survive_a_merge) {
    commit_part(1, 1, "az");
    commit_part(1, 2, "nz");
    merge('m');
    send_snapshot('a');
    assert_int_equal(resolve('a', 1, 1, COMMAND_DECIDE_PROBE), COMMAND_TXN_COMMITTED);
    assert_int_equal(resolve('n', 1, 2, COMMAND_DECIDE_PROBE), COMMAND_TXN_COMMITTED);
}

TEST(test_an_abort_outlives_a_merge_with_a_later_attempt) {
    prepare(1, 1, "az");
    (void)resolve('a', 1, 1, COMMAND_DECIDE_ABORT);
    commit_part(1, 2, "nz");
    merge('m');
    send_snapshot('a');
    assert_int_equal(split('m'), STATUS_OK);
    assert_int_equal(state_of('a', 1), COMMAND_TXN_ABORTED);
}

// Regression: a replica that still stored the other half's receipt knew it again after the merge.
TEST(test_a_merge_with_a_recovered_shard_revives_nothing) {
    struct buf stale;
    bool last = false;
    buf_init(&stale, 1 << 20);
    assert_int_equal(split('f'), STATUS_OK);
    struct state_export *export = lazy.machine->export_open(lazy.apply, shard_of('k'));
    assert_int_equal(lazy.machine->export_next(lazy.apply, export, 1 << 16, &stale, &last),
                     STATUS_OK);
    lazy.machine->export_close(lazy.apply, export);
    assert_int_equal(teardown(state) + setup(state), 0);

    assert_int_equal(commit(1, OPS(PUT("k", "1"))).status, STATUS_OK);
    assert_int_equal(split('f'), STATUS_OK);
    send_snapshot('a');
    const struct shard_id right = shard_of('k');
    for (int i = 0; i < 2; i++) {  // from the copy that missed the commit
        const struct state_machine *machine = stores[i]->machine;
        machine->ingest_begin(machine->ctx, right);
        assert_int_equal(machine->ingest(machine->ctx, right, buf_slice(&stale)), STATUS_OK);
        machine->ingest_end(machine->ctx, right, 20, SLICE_LITERAL("base"));
    }
    buf_deinit(&stale);
    merge('f');
    assert_int_equal(commit(1, OPS(PUT("k", "1"))).status, STATUS_OK);
    assert_string_equal(fixture_get(&lazy, "k"), "1");
}

// Regression: it counted as a write, so every shard of the keyspace was swept four times a day.
TEST(test_a_watermark_leaves_an_idle_shard_idle) {
    struct hlc_ts want;
    (void)commit(1, OPS(PUT("a", "1")));
    pass_hours('a', 30);
    raise_gc('a');
    raise_watermark('a');
    const uint64_t later_us = hlc_wall_us(lazy.clock) + 30 * HOUR_US;
    assert_false(apply_frontier_due(eager.apply, shard_of('a'), later_us, 4 * HOUR_US, &want));
}

TEST(test_heirs_share_the_size_of_receipts) {
    for (uint64_t txn = 0; txn < 100; txn++) {
        (void)commit(txn, OPS(PUT(txn % 2 == 0 ? "a" : "k", "1")));
    }
    fixture_flush(&eager);
    const uint64_t whole = apply_receipts_size(eager.apply, shard_of('a'));
    assert_true(whole > 100 * sizeof(struct txn_id));
    assert_int_equal(split('f'), STATUS_OK);
    assert_int_equal(apply_receipts_size(eager.apply, shard_of('k')), whole / 2);
    merge('f');
    assert_int_equal(apply_receipts_size(eager.apply, shard_of('k')), whole);
}

TEST(test_an_upgrade_keeps_outcomes_and_prepares) {
    fixture_version = 0;
    (void)commit(1, OPS(PUT("a", "1")));
    assert_int_equal(split('f'), STATUS_OK);
    merge('f');
    prepare(2, 1, "bz");
    fixture_version = CLUSTER_VERSION_13;
    prepare(3, 1, "cz");
    merge('m');
    send_snapshot('a');
    restart();
    fixture_version = 0;  // a new leader has not heard of the upgrade yet
    for (uint64_t txn = 2; txn <= 3; txn++) {
        assert_int_equal(resolve('a', txn, 1, COMMAND_DECIDE_COMMIT), COMMAND_TXN_COMMITTED);
    }
    for (uint64_t txn = 1; txn <= 3; txn++) {
        assert_int_equal(outcome_of('a', txn), STATUS_OK);
        assert_int_equal(commit(txn, OPS(PUT("k", "other"))).status, STATUS_INVALID_ARGUMENT);
    }
}

// --- Random histories. The fixture compares the replicas after each entry ---

enum { SEEDS = 150, STEPS = 120, IDS = 6 };
static const char letters[] = "acfmps";

static void end_prepared(struct prng *prng, char at, uint64_t txn) {
    struct apply_txn_view view;
    apply_txn_look(lazy.apply, shard_of(at), fixture_id(txn), &view);
    if (view.state != COMMAND_TXN_PREPARED) { return; }
    const bool commits = prng_below(prng, 2) == 0;
    (void)resolve(at, txn, view.attempt.number,
                  commits ? COMMAND_DECIDE_COMMIT : COMMAND_DECIDE_ABORT);
}

static void change_range(char at) {
    if (at == 'a') { return; }
    if (shard_id_equal(shard_of(at), shard_of((char)(at - 1)))) {
        (void)split(at);
    } else if (cede(at) == STATUS_OK) {
        absorb(at);
    }
}

static void random_step(struct prng *prng, uint64_t attempt) {
    const char key[] = {letters[prng_below(prng, sizeof(letters) - 1)], 0};
    const uint64_t txn = 1 + prng_below(prng, IDS);
    const uint64_t choice = prng_below(prng, 16);
    if (choice < 2 && commit(txn, OPS(PUT(key, "1"))).status == STATUS_OK) {
        assert_int_equal(outcome_of(key[0], txn), STATUS_OK);
    }
    if (choice == 2 || choice == 3) { prepare(txn, attempt, (char[]){key[0], 'z'}); }
    for (uint64_t id = 1; id <= IDS && (choice == 4 || choice == 5); id++) {
        end_prepared(prng, key[0], id);
    }
    if (choice == 6) {
        (void)resolve(key[0], txn, 1 + prng_below(prng, attempt),
                      prng_below(prng, 4) == 0 ? COMMAND_DECIDE_SETTLE : COMMAND_DECIDE_PROBE);
    }
    if (choice == 7 || choice == 8) { change_range(key[0]); }
    if (choice == 9) { pass_hours(key[0], prng_below(prng, 20)); }
    if (choice == 10) { raise_watermark(key[0]); }
    if (choice == 11) { collect(1 + (uint32_t)prng_below(prng, 20)); }
    if (choice == 12 && lazy.machine->applied(lazy.apply, shard_of(key[0])) > 0) {
        send_snapshot(key[0]);
    }
    if (choice == 13) { restart(); }
    if (choice == 14) { widen(key[0]); }
    if (choice == 15) {
        (void)apply_purge_receipts(eager.apply, shard_of(key[0]));
        for (uint64_t steps = prng_below(prng, 8); steps > 0; steps--) {
            (void)apply_flatten(eager.apply, 2, true);
        }
        expect_equal_stores(shard_of(key[0]));
    }
}

TEST_WITH(test_replicas_agree_in_random_histories, NULL, NULL) {
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct prng prng;
        prng_init(&prng, seed);
        const uint64_t upgrade = seed % 2 == 0 ? 0 : prng_below(&prng, STEPS);
        assert_int_equal(setup(state), 0);
        for (uint64_t step = 1; step <= STEPS; step++) {
            fixture_version = step > upgrade       ? CLUSTER_VERSION_RECEIPT_KEYS
                              : step > upgrade / 2 ? CLUSTER_VERSION_13
                                                   : 0;
            random_step(&prng, step);
        }
        for (int day = 0; day < 3; day++) {
            for (const char *at = letters; *at != 0; at++) {
                pass_hours(*at, 25);
                raise_watermark(*at);
            }
            collect(1000);
        }
        assert_int_equal(stored(RECEIPTS), 0);
        assert_int_equal(teardown(state), 0);
    }
}

// Regression: a second lookup missed the cache, and the preview then wrote an abort record.
TEST(test_a_preview_writes_nothing_when_lookups_miss) {
    commit_part(2, 1, "an");
    assert_int_equal(split('g'), STATUS_OK);  // so that a lookup reads two sets of receipts
    commit_part(1, 1, "an");
    assert_int_equal(resolve('a', 1, 2, COMMAND_DECIDE_PROBE), COMMAND_TXN_ABORTED);
    struct fake_jobs jobs;
    fake_jobs_init(&jobs);
    apply_set_jobs(eager.apply, &jobs.port);
    sim_engine_set_misses(eager.engine, 3);
    struct buf answer;
    buf_init(&answer, 1024);
    uint32_t misses = 0;
    for (int i = 0; i < 200; i++) {
        struct codec_writer w = codec_rewrite(&answer);
        apply_begin_turn(eager.apply, 100);
        apply_lookups_begin(eager.apply);
        const bool is_known =
            apply_preview_resolve(eager.apply, shard_of('a'), buf_slice(&message), eager.clock, &w);
        const bool missed = !apply_lookups_end(eager.apply);
        assert_true(is_known || missed);
        misses += missed;
    }
    assert_in_range(misses, 1, 199);
    buf_deinit(&answer);
    sim_engine_set_misses(eager.engine, 0);
    fake_jobs_finish(&jobs);
    apply_set_jobs(eager.apply, NULL);
}
