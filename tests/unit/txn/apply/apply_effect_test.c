// SPDX-License-Identifier: Apache-2.0
// Effects of one shard: when they are there, in which order, and which commit may consume one.
#include "dataplane/base/cluster_version.h"
#include "dataplane/base/minmax.h"
#include "tests/unit/txn/apply/apply_fixture.h"
#include "txn/command/command_act.h"
#include "txn/command/command_records.h"
#include "txn/outbox/outbox.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

static const struct shard_id ONE = {1};
static struct fixture f;
static struct buf message;
static uint32_t pages;

static void open_one(struct fixture *self) {
    fixture_open(self, sim_engine_create(&(struct sim_engine_options){0}));
    apply_set_range(self->apply, ONE, SLICE_LITERAL("\0\0\0\1"), SLICE_LITERAL("\0\0\0\2"));
    self->next_id = 1000;
}

static int setup(void **state) {
    (void)state;
    open_one(&f);
    buf_init(&message, 1 << 20);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    fixture_close(&f);
    engine_close(f.engine);
    buf_deinit(&message);
    return 0;
}

static struct codec_writer writer(void) {
    struct codec_writer w;
    buf_reset(&message);
    codec_writer_init(&w, &message);
    return w;
}

// Returns the payloads of all pages, each followed by a blank. The clock stands at 100.
static const char *paged(struct fixture *of, uint32_t topic, bool ready, uint32_t limit) {
    static char text[256];
    uint8_t key[SHARD_KEY_SIZE_MAX] = {0, 0, 0, 1};
    struct command_outbox request = {
        topic, {.key = {key, 4}}, SLICE_LITERAL("\0\0\0\2"), limit, ready};
    text[0] = 0;
    for (pages = 1;; pages++) {
        struct codec_writer w = writer();
        struct codec_reader r;
        assert_int_equal(apply_outbox_page(of->apply, ONE, &request, (struct hlc_ts){100}, &w),
                         STATUS_OK);
        codec_reader_init(&r, buf_slice(&message));
        for (struct command_outbox_row row; command_outbox_next(&r, &row);) {
            (void)snprintf(text + strlen(text), sizeof(text) - strlen(text), "%.*s ",
                           (int)row.emit.payload.size, row.emit.payload.data);
        }
        assert_int_equal(command_outbox_end_decode(&r, &request.from), STATUS_OK);
        if (request.from.key.size == 0) { return text; }
        request.from.key.data = memcpy(key, request.from.key.data, request.from.key.size);
    }
}

static const char *waiting(void) {
    return paged(&f, 1, false, 100);
}

static struct command_txn_answer send(void) {
    struct command_txn_answer answer;
    struct codec_reader r;
    codec_reader_init(&r, fixture_apply(&f, 1, buf_slice(&message)).payload);
    assert_int_equal(command_txn_answer_decode(&r, &answer), STATUS_OK);
    return answer;
}

static struct command_txn_answer prepare(uint64_t id, const struct op *ops) {
    const struct slice anchors[] = {SLICE_LITERAL("\0\0\0\1a"), SLICE_LITERAL("\0\0\0\1z")};
    struct codec_writer w = writer();
    command_prepare_encode(
        &w, &(struct command_prepare){.txn = fixture_id(id),
                                      .attempt = {1, 7},
                                      .begin = {1000},
                                      .participant_count = 2,
                                      .participants = anchors,
                                      .part = fixture_commit(&f, fixture_id(id), ops)});
    return send();
}

// Commits at a timestamp; aborts without one.
static void resolve(uint64_t id, struct hlc_ts commit) {
    struct codec_writer w = writer();
    command_resolve_begin(&w, 1);
    command_resolution_encode(
        &w, &(struct command_resolution){.txn = fixture_id(id),
                                         .attempt = {1, 7},
                                         .begin = {1000},
                                         .decision = commit.v != 0 ? COMMAND_DECIDE_COMMIT
                                                                   : COMMAND_DECIDE_ABORT,
                                         .commit = commit});
    assert_int_equal(send().state, commit.v != 0 ? COMMAND_TXN_COMMITTED : COMMAND_TXN_ABORTED);
}

static void test_effect_is_there_once_if_its_transaction_commits(void **state) {
    (void)state;
    (void)fixture_run(&f, 1, OPS(EXISTS("a"), EMIT("a", "1refused", 0)));
    (void)prepare(1, OPS(EMIT("a", "1aborted", 0)));
    const struct hlc_ts at = prepare(2, OPS(EMIT("b", "1kept", 0))).timestamp;
    assert_string_equal(waiting(), "");
    resolve(1, HLC_ZERO);
    resolve(2, at);
    (void)fixture_run(&f, 1, OPS(DELETE_RANGE("a", "z")));
    assert_string_equal(waiting(), "1kept ");
    assert_int_equal(fixture_run(&f, 1, OPS(CONSUME("b", at.v))).status, STATUS_OK);
    resolve(2, at);
    assert_string_equal(waiting(), "");
}

static void test_effect_locks_conflict_with_each_other_alone(void **state) {
    (void)state;
    const uint64_t at = fixture_run(&f, 1, OPS(EMIT("b", "1", 0))).timestamp.v;
    assert_int_equal(prepare(1, OPS(EMIT("a", "1", 0), CONSUME("b", at))).state,
                     COMMAND_TXN_PREPARED);
    assert_int_equal(prepare(2, OPS(EMIT("a", "1", 0))).reason, COMMAND_REASON_LOCKED);
    assert_int_equal(prepare(3, OPS(CONSUME("b", at))).reason, COMMAND_REASON_LOCKED);
    assert_int_equal(prepare(4, OPS(ABSENT("a"), DELETE_RANGE("a", "z"))).state,
                     COMMAND_TXN_PREPARED);
    assert_int_equal(prepare(5, OPS(EMIT("c", "1", 0))).state, COMMAND_TXN_PREPARED);
}

static void test_effect_is_consumed_by_one_commit_of_a_turn(void **state) {
    (void)state;
    const uint64_t at = fixture_run(&f, 1, OPS(EMIT("a", "1old", 0))).timestamp.v;
    assert_int_equal(
        fixture_run(&f, 1, OPS(PUT("a", "first"), CONSUME("a", at), EMIT("a", "1new", 0))).status,
        STATUS_OK);
    const struct command_outcome second =
        fixture_run(&f, 1, OPS(ABSENT("x"), PUT("a", "second"), CONSUME("a", at)));
    assert_int_equal(second.status, STATUS_CONDITION_FAILED);
    assert_int_equal(second.failed_condition, 2);
    assert_int_equal(prepare(1, OPS(CONSUME("a", at))).state, COMMAND_TXN_ABORTED);
    assert_string_equal(fixture_get(&f, "a"), "first");
    assert_string_equal(waiting(), "1new ");
}

static void test_effect_pages_keep_order_and_topics_apart(void **state) {
    (void)state;
    (void)fixture_run(&f, 1, OPS(EMIT("c", "2e", 100), EMIT("a", "2a", 0), EMIT("ab", "2c", 101)));
    for (uint32_t i = 0; i < 9; i++) {
        (void)fixture_run(&f, 1, OPS(EMIT("a", "1", 0), EMIT("a", "3", 0), EMIT("b", "1", 0)));
    }
    (void)fixture_run(&f, 1, OPS(EMIT("ab", "2d", 0), EMIT("a", "2b", 0), EMIT("a", "2B", 0)));
    for (uint32_t limit = 1; limit < 8; limit++) {
        assert_string_equal(paged(&f, 2, false, limit), "2a 2b 2B 2c 2d 2e ");
        assert_string_equal(paged(&f, 2, true, limit), "2a 2e ");
    }
}

static void test_effect_page_ends_among_the_keys_of_other_topics(void **state) {
    (void)state;
    for (uint32_t i = 1; i <= 2 * OUTBOX_PAGE_KEYS_MAX; i++) {
        char key[16];
        (void)snprintf(key, sizeof(key), "%05u", i);
        (void)fixture_run(
            &f, 1, OPS(EMIT(key, "1", 0), EMIT(key, i % OUTBOX_PAGE_KEYS_MAX == 0 ? "2" : "1", 0)));
    }
    assert_string_equal(paged(&f, 2, false, 100), "2 2 ");
    assert_int_equal(pages, 3);
}

static uint64_t digest(const struct fixture *of) {
    uint64_t sum = 0;
    assert_int_equal(fixture_digest_shard(of, ONE, &sum), STATUS_OK);
    return sum;
}

static void copy_to(struct fixture *to) {
    struct state_export *out = f.machine->export_open(f.machine->ctx, ONE);
    to->machine->ingest_begin(to->machine->ctx, ONE);
    for (bool last = false; !last;) {
        buf_reset(&message);
        assert_int_equal(f.machine->export_next(f.machine->ctx, out, 300, &message, &last),
                         STATUS_OK);
        assert_int_equal(to->machine->ingest(to->machine->ctx, ONE, buf_slice(&message)),
                         STATUS_OK);
    }
    f.machine->export_close(f.machine->ctx, out);
    to->machine->ingest_end(to->machine->ctx, ONE, f.index[0], SLICE_LITERAL("base"));
    assert_int_equal(digest(to), digest(&f));
}

// The second snapshot has no span of effects.
static void test_effect_comes_and_goes_with_snapshots(void **state) {
    (void)state;
    struct fixture to;
    open_one(&to);
    const uint64_t at = fixture_run(&f, 1, OPS(EMIT("a", "1a", 0))).timestamp.v;
    copy_to(&to);
    assert_string_equal(paged(&to, 1, false, 9), "1a ");
    (void)fixture_run(&f, 1, OPS(CONSUME("a", at)));
    copy_to(&to);
    assert_string_equal(paged(&to, 1, false, 9), "");
    fixture_close(&to);
    engine_close(to.engine);
}

// The consume has the batch written, after the merge has found its key in it.
static void test_effect_of_the_same_turn_costs_no_merge(void **state) {
    (void)state;
    const uint64_t at = fixture_run(&f, 1, OPS(COUNT_UP("n"), EMIT("a", "1", 0))).timestamp.v;
    (void)fixture_run(&f, 1, OPS(COUNT_UP("n"), CONSUME("a", at)));
    assert_string_equal(fixture_get(&f, "n"), "2");
}

// Acts on the effect of key "a" and topic 1 that was committed at that time.
static enum status act(enum command_act_kind kind, struct hlc_ts at) {
    struct codec_writer w = writer();
    command_act_encode(&w, &(struct command_act){kind,
                                                 {SLICE_LITERAL("\0\0\0\1a"), 1, {at, 0}},
                                                 .reason = SLICE_LITERAL("why")});
    return fixture_apply(&f, 1, buf_slice(&message)).payload.data[0];
}

static const char *dead(void) {
    return paged(&f, 1 | COMMAND_TOPIC_DEAD, false, 100);
}

static void test_dead_letter_outlives_answers_and_goes_back_once_to_the_end(void **state) {
    (void)state;
    const struct hlc_ts at = fixture_run(&f, 1, OPS(EMIT("a", "1bad", 0))).timestamp;
    assert_int_equal(act(COMMAND_REFUSED, at), STATUS_OK);
    assert_int_equal(act(COMMAND_SKIP, at), STATUS_NOT_FOUND);
    assert_int_equal(act(COMMAND_DONE, at), STATUS_OK);
    const struct hlc_ts next = fixture_run(&f, 1, OPS(EMIT("a", "1next", 0))).timestamp;
    assert_string_equal(dead(), "1bad ");
    assert_int_equal(act(COMMAND_BACK, at), STATUS_OK);
    assert_int_equal(act(COMMAND_BACK, at), STATUS_NOT_FOUND);
    assert_string_equal(waiting(), "1next 1bad ");
    assert_int_equal(act(COMMAND_DROP, next), STATUS_NOT_FOUND);
    assert_int_equal(act(COMMAND_REFUSED, next), STATUS_OK);
    assert_int_equal(act(COMMAND_DROP, next), STATUS_OK);
    assert_string_equal(dead(), "");
}

// The row is valid until the next request.
static struct command_outbox_row first_waiting(void) {
    struct command_outbox_row row;
    struct codec_reader r;
    (void)waiting();
    codec_reader_init(&r, buf_slice(&message));
    assert_true(command_outbox_next(&r, &row));
    return row;
}

// Retries and dead-lettering rewrite the record, and a full list loses neither of its ends.
static void test_requeued_message_keeps_its_commit_and_latest_periods(void **state) {
    (void)state;
    const struct hlc_ts commit = fixture_run(&f, 1, OPS(EMIT("a", "1bad", 0))).timestamp;
    for (size_t count = 1; count <= COMMAND_OUTBOX_PERIODS_MAX + 2; count++) {
        const struct hlc_ts at = first_waiting().position.commit;
        assert_int_equal(act(COMMAND_RETRY, at), STATUS_OK);
        assert_int_equal(act(COMMAND_REFUSED, at), STATUS_OK);
        assert_int_equal(act(COMMAND_BACK, at), STATUS_OK);
        const struct slice periods = first_waiting().periods;
        const size_t kept = fixture_version >= CLUSTER_VERSION_REQUEUES
                                ? min_u64(count, COMMAND_OUTBOX_PERIODS_MAX)
                                : 0;
        assert_int_equal(periods.size, kept * COMMAND_OUTBOX_PERIOD_SIZE);
        if (kept == 0) { continue; }
        assert_int_equal(codec_load_u64(periods.data), commit.v);
        assert_int_equal(codec_load_u64(periods.data + periods.size - COMMAND_OUTBOX_PERIOD_SIZE),
                         at.v);
    }
    assert_string_equal(waiting(), "1bad ");
}

// Regression: replicas of release 0.5 kept the retry state, and newer ones dropped it.
static void test_requeue_copies_an_imported_dead_letter_in_older_versions(void **state) {
    (void)state;
    const struct hlc_ts at = fixture_run(&f, 1, OPS(EMIT("a", "1bad", 0))).timestamp;
    const struct command_outbox_row row = first_waiting();
    const struct command_fact fact = {SLICE_LITERAL("a"), .topic = 1 | COMMAND_TOPIC_DEAD,
                                      .position = row.position};
    uint8_t key[COMMAND_RECORD_KEY_SIZE_MAX];
    struct buf value;
    struct buf records;
    buf_init(&value, 1 << 10);
    buf_init(&records, 1 << 10);
    struct codec_writer w = codec_rewrite(&value);
    codec_put_u64(&w, at.v);
    codec_put_slice(&w, SLICE_LITERAL("why"));
    command_outbox_retry_encode(&w, row.txn, &(struct command_retry){.refusals = 3});
    codec_put_raw(&w, row.tail);
    w = codec_rewrite(&records);
    command_record_encode(
        &w, &(struct command_record){command_fact_key(&fact, key), buf_slice(&value), at});
    assert_int_equal(act(COMMAND_SKIP, at), STATUS_OK);
    w = writer();
    command_import_encode(&w, &(struct command_import){at, buf_slice(&records)});
    (void)fixture_apply(&f, 1, buf_slice(&message));
    buf_deinit(&value);
    buf_deinit(&records);
    assert_int_equal(act(COMMAND_BACK, at), STATUS_OK);
    assert_int_equal(first_waiting().retry.refusals,
                     fixture_version < CLUSTER_VERSION_REQUEUES ? 3 : 0);
}

static void test_burial_and_the_way_back_respect_what_is_prepared(void **state) {
    (void)state;
    const struct hlc_ts at = fixture_run(&f, 1, OPS(EMIT("a", "1bad", 0))).timestamp;
    (void)prepare(1, OPS(CONSUME("a", at.v)));
    assert_int_equal(act(COMMAND_REFUSED, at), STATUS_ABORTED_RETRY);
    resolve(1, HLC_ZERO);
    assert_int_equal(act(COMMAND_REFUSED, at), STATUS_OK);
    (void)prepare(2, OPS(EMIT("a", "1next", 0)));
    assert_int_equal(act(COMMAND_BACK, at), STATUS_ABORTED_RETRY);
    assert_string_equal(dead(), "1bad ");
}

static void test_retry_state_never_revives_a_message(void **state) {
    (void)state;
    const struct hlc_ts at = fixture_run(&f, 1, OPS(EMIT("a", "1job", 0))).timestamp;
    const struct command_effect job = {SLICE_LITERAL("\0\0\0\1a"), 1, {at, 0}};
    assert_int_equal(act(COMMAND_RETRY, at), STATUS_OK);
    assert_string_equal(waiting(), "1job ");
    struct codec_writer w = writer();
    command_act_encode(&w, &(struct command_act){COMMAND_DONE, .effect = job});
    command_act_encode(&w, &(struct command_act){COMMAND_RETRY, .effect = job});
    (void)fixture_apply(&f, 1, buf_slice(&message));
    assert_int_equal(act(COMMAND_RETRY, at), STATUS_OK);
    assert_int_equal(act(COMMAND_SKIP, at), STATUS_NOT_FOUND);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(
            test_requeue_copies_an_imported_dead_letter_in_older_versions, setup, teardown),
        cmocka_unit_test_setup_teardown(test_retry_state_never_revives_a_message, setup, teardown),
        cmocka_unit_test_setup_teardown(test_effect_is_there_once_if_its_transaction_commits, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_effect_locks_conflict_with_each_other_alone, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_effect_is_consumed_by_one_commit_of_a_turn, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_effect_pages_keep_order_and_topics_apart, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_effect_page_ends_among_the_keys_of_other_topics, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_effect_comes_and_goes_with_snapshots, setup, teardown),
        cmocka_unit_test_setup_teardown(test_effect_of_the_same_turn_costs_no_merge, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(
            test_dead_letter_outlives_answers_and_goes_back_once_to_the_end, setup, teardown),
        cmocka_unit_test_setup_teardown(test_requeued_message_keeps_its_commit_and_latest_periods,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_burial_and_the_way_back_respect_what_is_prepared,
                                        setup, teardown),
    };
    int failed = 0;
    FIXTURE_RUN_BOTH(failed, tests);
    return failed;
}
