// SPDX-License-Identifier: Apache-2.0
// Shard merges in the store. Every entry goes to two stores, which must agree on its result and on
// the digest. The lazy one never deletes anything; the eager one collects, restarts and takes
// snapshots.
#include "txn/apply/apply_absorb.h"

#include "dataplane/base/mark.h"
#include "dataplane/base/prng.h"
#include "dataplane/shard/shard_merge.h"
#include "tests/unit/txn/apply/apply_fixture.h"
#include "txn/apply/apply_sweep.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#define KEY(text) SLICE_LITERAL("\0\0\0\1" text)
#define END       SLICE_LITERAL("\0\0\0\2")
#define HOUR_US   (UINT64_C(3600) * 1000 * 1000)
#define FOLLOWER  SHARD_FOLLOW_PIN_OWNER "test"

enum { FIRST = 16 };

static struct fixture lazy;
static struct fixture eager;
static struct fixture *const stores[] = {&lazy, &eager};
static struct buf message;
static uint64_t last_shard;

// --- Shards are named by one of their keys, which is a letter ---

static struct slice key_of(char letter) {
    static uint8_t keys[128][5];
    keys[(int)letter][3] = 1;
    keys[(int)letter][4] = (uint8_t)letter;
    return slice_make(keys[(int)letter], 5);
}

static struct shard_id shard_of(char letter) {
    for (struct shard_id id = {last_shard};; id.v--) {
        const struct shard_range range = apply_range(lazy.apply, id);
        if (range.epoch != 0 && slice_compare(range.start, key_of(letter)) <= 0 &&
            slice_compare(key_of(letter), range.end) < 0) {
            return id;
        }
    }
}

static void expect_equal_stores(struct shard_id id) {
    uint64_t digests[2];
    for (int i = 0; i < 2; i++) {
        assert_int_equal(fixture_digest_shard(stores[i], id, &digests[i]), STATUS_OK);
    }
    assert_int_equal(digests[0], digests[1]);
}

// --- Entries ---

static struct log_entry next_entry(struct shard_id id, struct slice payload) {
    const struct hlc_ts closed = {lazy.clock.v++};
    return (struct log_entry){.index = lazy.machine->applied(lazy.apply, id) + 1,
                              .term = 1,
                              .shard_epoch = apply_range(lazy.apply, id).epoch,
                              .timestamp = lazy.clock,
                              .closed = closed,
                              .kind = LOG_ENTRY_COMMAND,
                              .payload = payload};
}

static struct apply_result submit(char at, struct slice payload) {
    const struct shard_id id = shard_of(at);
    const struct log_entry entry = next_entry(id, payload);
    struct apply_result results[2];
    for (int i = 0; i < 2; i++) {
        stores[i]->machine->apply(stores[i]->apply, id, &entry, &results[i]);
        stores[i]->machine->end(stores[i]->apply);
    }
    assert_int_equal(results[0].status, results[1].status);
    assert_true(slice_equal(results[0].payload, results[1].payload));
    expect_equal_stores(id);
    return results[0];
}

static enum status split(char at) {
    const struct shard_id id = shard_of(at);
    const struct log_entry entry = next_entry(id, SLICE_EMPTY);
    const struct state_split order = {&entry,
                                      &(struct shard_split){{++last_shard}, .key = key_of(at)}, 10,
                                      .base = SLICE_LITERAL("base")};
    struct apply_result result;
    for (int i = 0; i < 2; i++) {
        stores[i]->machine->split(stores[i]->apply, id, &order, &result);
        stores[i]->machine->end(stores[i]->apply);
    }
    return result.status;
}

static enum status cede_below(char at, struct hlc_ts left_gc) {
    uint8_t payload[SHARD_MERGE_ENTRY_SIZE_MAX];
    return submit(at, shard_cede_encode(left_gc, payload)).status;
}

static enum status cede(char at) {
    return cede_below(at, lazy.clock);
}

static void absorb(char boundary) {
    const struct shard_id left = shard_of((char)(boundary - 1));
    const struct shard_id right = shard_of(boundary);
    const struct log_entry entry = next_entry(left, SLICE_EMPTY);
    for (int i = 0; i < 2; i++) {
        stores[i]->machine->absorb(stores[i]->apply, left, &entry, right);
        stores[i]->machine->end(stores[i]->apply);
        stores[i]->machine->remove(stores[i]->apply, right);
    }
    expect_equal_stores(left);
}

static void merge(char boundary) {
    assert_int_equal(cede(boundary), STATUS_OK);
    absorb(boundary);
}

static struct apply_result commit(uint64_t txn, const struct op *ops) {
    return submit(ops->key[0], fixture_commit(&lazy, fixture_id(txn), ops));
}

// Prepares a put of the first anchor.
static void prepare(uint64_t txn, uint64_t attempt, const char *letters) {
    const struct slice anchors[] = {key_of(letters[0]), key_of(letters[1])};
    const char key[] = {letters[0], 0};
    struct codec_writer w = codec_rewrite(&message);
    command_prepare_encode(
        &w, &(struct command_prepare){
                .txn = fixture_id(txn),
                .attempt = {attempt, 7},
                .begin = lazy.clock,
                .request_hash = 1,
                .sent_hash = 2,
                .known_everywhere = true,
                .participant_count = 2,
                .participants = anchors,
                .part = fixture_commit(&lazy, fixture_id(txn), OPS(PUT(key, "prepared")))});
    assert_int_equal(submit(letters[0], buf_slice(&message)).status, STATUS_OK);
}

static enum command_txn_state resolve(char at, uint64_t txn, uint64_t attempt,
                                      enum command_decision decision) {
    struct codec_writer w = codec_rewrite(&message);
    command_resolve_begin(&w, 1);
    command_resolution_encode(
        &w, &(struct command_resolution){.txn = fixture_id(txn),
                                         .attempt = {attempt, 7},
                                         .begin = lazy.clock,
                                         .decision = decision,
                                         .commit = decision == COMMAND_DECIDE_COMMIT ? lazy.clock
                                                                                     : HLC_ZERO});
    struct codec_reader r;
    struct command_txn_answer answer;
    codec_reader_init(&r, submit(at, buf_slice(&message)).payload);
    assert_int_equal(command_txn_answer_decode(&r, &answer), STATUS_OK);
    return answer.state;
}

static void commit_part(uint64_t txn, uint64_t attempt, const char *letters) {
    prepare(txn, attempt, letters);
    assert_int_equal(resolve(letters[0], txn, attempt, COMMAND_DECIDE_COMMIT),
                     COMMAND_TXN_COMMITTED);
}

static void retain(char at, struct command_retain order) {
    struct codec_writer w = codec_rewrite(&message);
    command_retain_encode(&w, &order);
    assert_int_equal(submit(at, buf_slice(&message)).status, STATUS_OK);
}

static void follow(char at, uint64_t pin) {
    retain(at, (struct command_retain){COMMAND_RETAIN_PIN, lazy.clock, pin, HOUR_US, FOLLOWER,
                                       .effects = true});
}

static void raise_gc(char at) {
    retain(at, (struct command_retain){COMMAND_RETAIN_FRONTIER, .at = lazy.clock});
}

static void pass_hours(char at, uint64_t hours) {
    lazy.clock = hlc_add_us(lazy.clock, hours * HOUR_US);
    retain(at, (struct command_retain){.action = COMMAND_RETAIN_FRONTIER});
}

// --- The eager store ---

static void open_store(struct fixture *self, struct engine *engine) {
    fixture_open(self, engine);
    apply_set_epoch(self->apply, (struct shard_id){FIRST}, 1);
    apply_set_range(self->apply, (struct shard_id){FIRST}, KEY(""), END);
}

static void restart(void) {
    fixture_close(&eager);
    open_store(&eager, eager.engine);
}

static void collect(uint32_t count) {
    (void)apply_collect(eager.apply, count);
    fixture_flush(&eager);
    (void)fixture_compact(&eager);
}

static void send_snapshot(char at) {
    const struct shard_id id = shard_of(at);
    eager.machine->ingest_begin(eager.apply, id);
    struct state_export *export = lazy.machine->export_open(lazy.apply, id);
    for (bool last = false; !last;) {
        buf_reset(&message);
        assert_int_equal(lazy.machine->export_next(lazy.apply, export, 300, &message, &last),
                         STATUS_OK);
        assert_int_equal(eager.machine->ingest(eager.apply, id, buf_slice(&message)), STATUS_OK);
    }
    lazy.machine->export_close(lazy.apply, export);
    eager.machine->ingest_end(eager.apply, id, lazy.machine->applied(lazy.apply, id),
                              SLICE_LITERAL("base"));
    expect_equal_stores(id);
}

static enum command_txn_state state_of(char at, uint64_t txn) {
    return apply_txn_state(eager.apply, shard_of(at), fixture_id(txn));
}

static enum status outcome_of(char at, uint64_t txn) {
    struct command_outcome outcome;
    const enum status st = apply_outcome(eager.apply, shard_of(at), fixture_id(txn), &outcome);
    return st == STATUS_OK ? outcome.status : st;
}

// The shards are [, m), [m, z) and [z, ).
static int setup(void **state) {
    (void)state;
    for (int i = 0; i < 2; i++) {
        open_store(stores[i], sim_engine_create(&(struct sim_engine_options){0}));
    }
    buf_init(&message, 16 << 20);
    last_shard = FIRST;
    return split('z') != STATUS_OK || split('m') != STATUS_OK;
}

static int teardown(void **state) {
    (void)state;
    for (int i = 0; i < 2; i++) {
        fixture_close(stores[i]);
        engine_close(stores[i]->engine);
    }
    buf_deinit(&message);
    return 0;
}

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

static void test_the_union_continues_both_journals_and_pins(void **state) {
    (void)state;
    follow('x', 2);
    const struct hlc_ts pinned = apply_followed_from(eager.apply, shard_of('x'));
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

static void test_the_layout_of_spaces_changes_no_answer(void **state) {
    (void)state;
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
    assert_int_equal(commit(1, OPS(PUT("a", "1"))).status, STATUS_OK);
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
        cmocka_unit_test_setup_teardown(test_a_commit_hides_a_later_rejection_for_good, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_an_expired_commit_hides_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_forgotten_record_stays_forgotten, setup, teardown),
        cmocka_unit_test_setup_teardown(test_merged_participants_both_wait_for_forget, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_two_transactions_with_one_id_stay_atomic, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_rivals_go_once_they_are_resolved, setup, teardown),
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
        cmocka_unit_test_setup_teardown(test_the_layout_of_spaces_changes_no_answer, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
