// SPDX-License-Identifier: Apache-2.0
// Keys that expire, as the log sees them: the rules of docs/internals/protocols/expiry.md. How they
// leave the disk is in apply_retain_test.c.
#include "dataplane/base/mark.h"
#include "tests/lib/test.h"
#include "tests/unit/txn/apply/apply_fixture.h"
#include "txn/command/command_merge.h"

#include <stdio.h>
#include <string.h>

#define KEY(text) SLICE_LITERAL("\0\0\0\1" text)

enum { END = 5000, LATER = 6000, MS = 1000 << HLC_LOGICAL_BITS };

static struct fixture f;
static struct buf message;

static int setup(void **state) {
    (void)state;
    mark_reset_all();
    fixture_open(&f, sim_engine_create(&(struct sim_engine_options){0}));
    buf_init(&message, 1 << 16);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    fixture_close(&f);
    engine_close(f.engine);
    buf_deinit(&message);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static void next_entry_at(uint64_t ts) {
    assert_true(f.clock.v < ts);
    f.clock.v = ts - 1;
}

static uint64_t run(const struct op *ops) {
    const struct command_outcome outcome = fixture_run(&f, 1, ops);
    assert_int_equal(outcome.status, STATUS_OK);
    return outcome.timestamp.v;
}

static bool holds(struct op condition) {
    return fixture_run(&f, 1, OPS(condition)).status == STATUS_OK;
}

static struct mvcc_version read_at(struct slice key, uint64_t ts) {
    struct mvcc_version version;
    const enum status st = mvcc_read(apply_reader(f.apply), key, (struct hlc_ts){ts}, &version);
    assert_int_equal(st, version.kind == MVCC_DELETE ? STATUS_NOT_FOUND : STATUS_OK);
    return version;
}

static struct codec_writer writer(struct buf *buf) {
    struct codec_writer w;
    buf_reset(buf);
    codec_writer_init(&w, buf);
    return w;
}

static struct slice commit_of(struct command_commit commit) {
    struct codec_writer w = writer(&f.payload);
    commit.txn = fixture_id(f.next_id);
    command_commit_encode(&w, &commit);
    return buf_slice(&f.payload);
}

// Under the id f.next_id.
static struct slice put_with(enum command_expiry_kind kind, uint64_t ttl_ms) {
    const struct command_mutation put = {COMMAND_PUT, KEY("a"), .expiry = {kind, .ttl_ms = ttl_ms}};
    return commit_of((struct command_commit){.mutation_count = 1, .mutations = &put});
}

// Under a fresh id.
static struct slice has_read(struct slice start, struct slice end, uint64_t snapshot) {
    f.next_id++;
    return commit_of((struct command_commit){
        .snapshot = {snapshot}, .read_count = 1, .reads = &(struct command_span){start, end}});
}

static struct command_txn_answer answer_to(struct slice payload) {
    const struct apply_result result = fixture_apply(&f, 1, payload);
    struct codec_reader r;
    struct command_txn_answer answer;
    codec_reader_init(&r, result.payload);
    assert_int_equal(command_txn_answer_decode(&r, &answer), STATUS_OK);
    return answer;
}

// --- One shard

TEST(test_conditions_see_a_delete_at_the_expiry) {
    const uint64_t written = run(OPS(PUT_UNTIL("a", "1", END), PUT_UNTIL("b", "1", LATER)));
    assert_true(holds(VERSION_IS("a", written)));
    next_entry_at(END - 1);
    assert_true(holds(VALUE_IS("a", "1")));
    assert_true(holds(ABSENT("a")));
    assert_false(holds(EXISTS("a")));
    assert_false(holds(VERSION_IS("a", written)));
    assert_false(holds(AT_MOST("a", END - 1)));
    assert_true(holds(VERSION_IS("a", END)));
    assert_true(holds(AT_MOST("a", END)));
    next_entry_at(LATER);
    assert_false(holds(VALUE_IS("b", "1")));
}

TEST(test_a_put_replaces_the_expiry_of_the_one_before) {
    (void)run(OPS(PUT_UNTIL("a", "1", END), PUT("b", "1")));
    (void)run(OPS(PUT("a", "2"), PUT_UNTIL("b", "2", END)));
    next_entry_at(END);
    assert_true(holds(EXISTS("a")));
    assert_true(holds(ABSENT("b")));
}

TEST(test_a_put_that_is_born_expired_is_a_delete_at_its_commit) {
    const uint64_t first = run(OPS(PUT("a", "1"), PUT("b", "1")));
    next_entry_at(LATER);
    (void)run(OPS(PUT_UNTIL("a", "2", END), PUT_UNTIL("b", "2", LATER)));
    assert_int_equal(read_at(KEY("a"), LATER - 1).ts.v, first);
    assert_int_equal(read_at(KEY("a"), LATER).kind, MVCC_DELETE);
    assert_int_equal(read_at(KEY("b"), LATER).kind, MVCC_DELETE);
    assert_int_equal(answer_to(has_read(KEY("a"), SLICE_EMPTY, END)).timestamp.v, LATER);
    assert_int_equal(mark_count("apply.born_expired"), 2);
}

TEST(test_a_read_conflicts_with_an_expiry_behind_its_snapshot) {
    const uint64_t snapshot =
        run(OPS(PUT("a", "1"), PUT_UNTIL("b", "1", LATER), PUT_UNTIL("c", "1", END)));
    next_entry_at(END - 2);
    assert_int_equal(fixture_apply(&f, 1, has_read(KEY("c"), SLICE_EMPTY, snapshot)).status,
                     STATUS_OK);
    assert_int_equal(fixture_apply(&f, 1, has_read(KEY("a"), KEY("z"), snapshot)).status,
                     STATUS_OK);
    const struct slice ends[] = {KEY("z"), SLICE_EMPTY};
    for (uint32_t i = 0; i < 2; i++) {
        const struct slice start = i == 0 ? KEY("a") : KEY("c");
        const struct command_txn_answer stale = answer_to(has_read(start, ends[i], END - 1));
        assert_int_equal(stale.reason, COMMAND_REASON_READ);
        assert_int_equal(stale.timestamp.v, END);
        assert_int_equal(fixture_apply(&f, 1, has_read(start, ends[i], END)).status, STATUS_OK);
    }
    assert_int_equal(fixture_apply(&f, 1, has_read(KEY("a"), KEY("c"), snapshot)).status,
                     STATUS_OK);
}

TEST(test_a_range_delete_neither_counts_nor_deletes_what_has_expired) {
    enum { MANY_END = 50000 };
    char key[16];
    for (int i = 0; i < COMMAND_OPS_MAX; i++) {
        (void)snprintf(key, sizeof(key), "k%05d", i);
        (void)run(OPS(PUT_UNTIL(key, "1", MANY_END)));
    }
    (void)run(OPS(PUT_UNTIL("l", "1", UINT64_C(2) * MANY_END)));
    assert_int_equal(fixture_run(&f, 1, OPS(DELETE_RANGE("a", "z"))).status,
                     STATUS_RESOURCE_EXHAUSTED);
    next_entry_at(MANY_END + 1);
    const uint64_t ts = run(OPS(DELETE_RANGE("a", "z")));
    assert_int_equal(read_at(KEY("k00000"), ts).ts.v, MANY_END);
    assert_int_equal(read_at(KEY("l"), ts).ts.v, ts);
}

static int64_t number_of(struct slice key) {
    int64_t number = 0;
    assert_int_equal(command_merge_number(read_at(key, f.clock.v).value, true, &number), STATUS_OK);
    return number;
}

TEST(test_a_merge_meets_a_plain_value_until_it_expires) {
    (void)run(OPS(PUT_UNTIL("a", "plain", END), COUNT_UP("b")));
    (void)run(OPS(PUT_UNTIL("b", "plain", END)));  // what merges have gathered has it too
    assert_int_equal(fixture_run(&f, 1, OPS(COUNT_UP("b"))).status, STATUS_FAILED_PRECONDITION);
    next_entry_at(END);
    (void)run(OPS(COUNT_UP("b")));
    (void)run(OPS(COUNT_UP("a")));
    const struct mvcc_version counter = read_at(KEY("a"), LATER);
    assert_int_equal(counter.kind, MVCC_COUNTER);
    assert_int_equal(counter.expires.v, 0);
    assert_int_equal(number_of(KEY("a")), 1);
    assert_int_equal(number_of(KEY("b")), 1);
}

// Goal: the store shows an expiry above the counter, which is only gathered.
TEST(test_a_counter_that_replaces_an_expiring_value_lives_on) {
    (void)run(OPS(PUT_UNTIL("a", "plain", END)));
    struct codec_writer w = writer(&message);
    command_merge_encode(&w, &(struct command_merge){.type = COMMAND_MERGE_COUNTER,
                                                     .assigns = true,
                                                     .element = SLICE_LITERAL("7")});
    const struct command_mutation assign = {COMMAND_MERGE, KEY("a"), .value = buf_slice(&message)};
    f.next_id++;
    const struct slice commit =
        commit_of((struct command_commit){.mutation_count = 1, .mutations = &assign});
    assert_int_equal(fixture_apply(&f, 1, commit).status, STATUS_OK);
    next_entry_at(LATER);
    (void)run(OPS(COUNT_UP("a")));
    assert_int_equal(number_of(KEY("a")), 8);
}

TEST(test_a_repeat_is_known_whatever_default_it_carries) {
    f.next_id++;
    assert_int_equal(fixture_apply(&f, 1, put_with(COMMAND_EXPIRES_BY_DEFAULT, 2)).status,
                     STATUS_OK);
    const uint64_t first = f.clock.v;
    assert_int_equal(fixture_apply(&f, 1, put_with(COMMAND_EXPIRES_BY_DEFAULT, 9)).status,
                     STATUS_OK);
    assert_int_equal(fixture_apply(&f, 1, put_with(COMMAND_EXPIRES_NEVER, 0)).status, STATUS_OK);
    assert_int_equal(fixture_apply(&f, 1, put_with(COMMAND_EXPIRES_AFTER, 2)).status,
                     STATUS_INVALID_ARGUMENT);
    assert_int_equal(read_at(KEY("a"), f.clock.v).expires.v, first + 2 * (uint64_t)MS);
}

// --- Several shards

// The part has the id f.next_id.
static struct command_txn_answer prepare(struct slice part) {
    struct codec_writer w = writer(&message);
    command_prepare_encode(
        &w, &(struct command_prepare){.txn = fixture_id(f.next_id),
                                      .attempt = {.number = 1},
                                      .begin = {1},
                                      .participant_count = 2,
                                      .participants = (struct slice[]){KEY("a"), KEY("z")},
                                      .part = part});
    return answer_to(buf_slice(&message));
}

static struct command_txn_answer resolve(enum command_decision decision, uint64_t commit) {
    struct codec_writer w = writer(&message);
    command_resolve_begin(&w, 1);
    command_resolution_encode(
        &w, &(struct command_resolution){
                fixture_id(f.next_id), {.number = 1}, {1}, decision, .commit = {commit}});
    return answer_to(buf_slice(&message));
}

static uint64_t until_of(struct slice part) {
    const struct command_txn_answer answer = prepare(part);
    assert_int_equal(answer.state, COMMAND_TXN_PREPARED);
    (void)resolve(COMMAND_DECIDE_ABORT, 0);
    return answer.until.v;
}

static struct slice part_of(const struct op *ops) {
    return fixture_commit(&f, fixture_id(++f.next_id), ops);
}

TEST(test_until_is_the_first_expiry_of_what_was_read_or_required) {
    const uint64_t snapshot =
        run(OPS(PUT("a", "1"), PUT_UNTIL("b", "1", LATER), PUT_UNTIL("c", "1", END)));
    assert_int_equal(until_of(part_of(OPS(EXISTS("b"), EXISTS("c"), EXISTS("a")))), END);
    assert_int_equal(until_of(part_of(OPS(EXISTS("a"), PUT("b", "2"), DELETE_RANGE("c", "d")))), 0);
    assert_int_equal(until_of(has_read(KEY("b"), SLICE_EMPTY, snapshot)), LATER);
    assert_int_equal(until_of(has_read(KEY("a"), KEY("z"), snapshot)), END);
    assert_int_equal(until_of(has_read(KEY("a"), KEY("b"), snapshot)), 0);
    next_entry_at(END);
    assert_int_equal(until_of(part_of(OPS(ABSENT("c")))), 0);
    assert_int_equal(until_of(has_read(KEY("a"), KEY("z"), END)), LATER);
    assert_int_equal(prepare(part_of(OPS(EXISTS("c")))).reason, COMMAND_REASON_CONDITION);
}

TEST(test_until_is_told_again_after_the_expiry_and_after_a_restart) {
    (void)run(OPS(PUT_UNTIL("a", "1", END)));
    const struct command_txn_answer first = prepare(part_of(OPS(EXISTS("a"))));
    f.machine->end(f.machine->ctx);
    const struct fixture before = f;
    fixture_close(&f);
    fixture_open(&f, before.engine);
    f.next_id = before.next_id - 1;
    next_entry_at(LATER);
    assert_int_equal(prepare(part_of(OPS(EXISTS("a")))).until.v, END);
    const struct command_txn_answer probed = resolve(COMMAND_DECIDE_PROBE, 0);
    assert_int_equal(probed.timestamp.v, first.timestamp.v);
    assert_int_equal(probed.until.v, END);
    // The commit timestamp counts, not that of the entry that brings it.
    assert_int_equal(resolve(COMMAND_DECIDE_COMMIT, END - 1).state, COMMAND_TXN_COMMITTED);
}

TEST(test_mutations_go_by_the_commit_timestamp) {
    (void)run(OPS(PUT_UNTIL("k", "1", END - 1), PUT_UNTIL("l", "1", END + 1)));
    f.next_id++;
    (void)prepare(put_with(COMMAND_EXPIRES_AFTER, 3));
    const uint64_t with_ttl = f.next_id;
    (void)prepare(part_of(OPS(PUT_UNTIL("b", "1", END), DELETE_RANGE("k", "z"))));
    next_entry_at(LATER);
    (void)resolve(COMMAND_DECIDE_COMMIT, END);
    f.next_id = with_ttl;
    (void)resolve(COMMAND_DECIDE_COMMIT, END);
    assert_int_equal(read_at(KEY("a"), END).expires.v, END + 3 * (uint64_t)MS);
    assert_int_equal(read_at(KEY("b"), END).kind, MVCC_DELETE);
    assert_int_equal(read_at(KEY("k"), LATER).ts.v, END - 1);
    assert_int_equal(read_at(KEY("l"), LATER).ts.v, END);
}

TEST(test_commit_before_bounds_the_commit_timestamp) {
    const struct slice commit = part_of(OPS(ABSENT("b"), BEFORE("a", END)));
    assert_int_equal(until_of(commit), END);
    assert_false(holds(BEFORE("a", 0)));
    next_entry_at(END - 1);
    (void)run(OPS(BEFORE("a", END), PUT("a", "live")));
    assert_int_equal(fixture_run(&f, 1, OPS(BEFORE("a", END), PUT_UNTIL("a", "old", END))).status,
                     STATUS_CONDITION_FAILED);
    assert_string_equal(fixture_get(&f, "a"), "live");
    assert_int_equal(prepare(part_of(OPS(BEFORE("a", END)))).reason, COMMAND_REASON_CONDITION);
}
