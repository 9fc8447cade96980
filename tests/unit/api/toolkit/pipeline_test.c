// SPDX-License-Identifier: Apache-2.0
// A pipeline over a fake store that loses requests and answers, and refuses commits.
#include "api/toolkit/bulk/pipeline.h"

#include "api/toolkit/base/progress.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/prng.h"
#include "dataplane/base/system_time.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <time.h>

#include <cmocka.h>

enum { KEYS = 256, CUT = 100, COMMITS_MAX = 4096, POISON = 0xBAD, PAUSE_US = 50000 };
enum { ROUND_TRIP = 2 };  // in timestamps

// Keys have one byte, values are numbers. The sender's thread writes this, the test reads it after
// pipeline_finish.
static struct {
    uint32_t values[KEYS];
    uint8_t applied[COMMITS_MAX][LC_TXN_ID_SIZE];
    size_t applied_count;
    size_t calls;
    const char *script;  // a letter a call: the Request is lost, the Answer is, Unavailable,
                         // Limited, it commits with a Pause, or it is Held until the next call
    struct lc_call held;
    uint32_t rows_max;
    uint8_t watched;  // the commits that reach across this key are counted
    size_t across_count;
    uint64_t sent_ns[2];  // of the first commits
    uint64_t timestamp;   // advances with each call
} store;

static void apply_once(const struct lc_commit *commit) {
    for (size_t i = 0; i < store.applied_count; i++) {
        if (memcmp(store.applied[i], commit->txn, LC_TXN_ID_SIZE) == 0) { return; }
    }
    memcpy(store.applied[store.applied_count++], commit->txn, LC_TXN_ID_SIZE);
    for (uint32_t i = 0; i < commit->mutation_count; i++) {
        memcpy(&store.values[commit->mutations[i].key.data[0]], commit->mutations[i].value.data,
               sizeof(uint32_t));
    }
}

static enum status fake_commit(struct lc_client *client, const struct lc_commit *commit,
                               const struct lc_call *call) {
    (void)client;
    ASSERT(commit->keyspace == 5);
    bool refused = commit->mutation_count > store.rows_max;
    for (uint32_t i = 0; i < commit->mutation_count; i++) {
        const struct lc_mutation *it = &commit->mutations[i];
        ASSERT(i == 0 || (it[-1].key.data[0] < it->key.data[0] &&
                          (it[-1].key.data[0] < CUT) == (it->key.data[0] < CUT)));
        refused |= memcmp(it->value.data, &(uint32_t){POISON}, sizeof(uint32_t)) == 0;
    }
    store.across_count +=
        commit->mutations[0].key.data[0] < store.watched &&
        commit->mutations[commit->mutation_count - 1].key.data[0] >= store.watched;
    if (refused) { return STATUS_INVALID_ARGUMENT; }
    store.timestamp += ROUND_TRIP;
    if (commit->condition_count > 0 && commit->conditions[0].timestamp <= store.timestamp) {
        call->done(call->ctx, &(struct lc_result){LC_ABORTED, .status = STATUS_CONDITION_FAILED,
                                                  .timestamp = store.timestamp});
        return STATUS_OK;
    }
    const int fate = store.calls < strlen(store.script) ? store.script[store.calls] : '.';
    if (store.calls < 2) { store.sent_ns[store.calls] = progress_now_ns(); }
    store.calls++;
    if (strchr(".APH", fate) != NULL) { apply_once(commit); }
    if (store.held.done != NULL) {
        store.held.done(store.held.ctx, &(struct lc_result){LC_COMMITTED, .status = STATUS_OK});
    }
    store.held = fate == 'H' ? *call : (struct lc_call){0};
    if (fate == 'H') { return STATUS_OK; }
    struct lc_result result = {LC_UNKNOWN, .status = STATUS_UNKNOWN_OUTCOME};
    if (fate == '.') { result = (struct lc_result){LC_COMMITTED, .status = STATUS_OK}; }
    if (fate == 'P') { result = (struct lc_result){LC_COMMITTED, .limit = PAUSE_US}; }
    if (fate == 'U') { result = (struct lc_result){LC_ABORTED, .status = STATUS_UNAVAILABLE}; }
    if (fate == 'L') {
        result = (struct lc_result){LC_ABORTED, .status = STATUS_OVERLOADED,
                                    .message = SLICE_LITERAL("rate limit reached")};
    }
    call->done(call->ctx, &result);
    return STATUS_OK;
}

static struct pipeline *make(const char *script, uint32_t rows_max, uint32_t retry_ms) {
    memset(&store, 0, sizeof(store));
    store.script = script;
    store.rows_max = rows_max;
    const struct slice cut = slice_make(&(uint8_t){CUT}, 1);
    return pipeline_create(&(struct pipeline_options){.keyspace = 5,
                                                      .cuts = &cut,
                                                      .cut_count = 1,
                                                      .outstanding_max = 64,
                                                      .retry_ms = retry_ms,
                                                      .commit = fake_commit,
                                                      .yields = true});
}

static bool put_until(struct pipeline *pipeline, uint8_t key, uint32_t value, bool repeats,
                      uint64_t deadline) {
    return pipeline_put(pipeline, &(struct pipeline_row){slice_make(&key, 1),
                                                         slice_make(&value, sizeof(value)), value,
                                                         .repeats = repeats, .deadline = deadline});
}

static bool put(struct pipeline *pipeline, uint8_t key, uint32_t value, bool repeats) {
    return put_until(pipeline, key, value, repeats, 0);
}

static void test_pipeline_lets_the_last_row_of_a_key_stand(void **state) {
    (void)state;
    for (uint32_t rows_max = 3; rows_max < 100; rows_max *= 10) {
        struct pipeline *pipeline = make("R.A..U...R....R", rows_max, 60000);
        struct pipeline_failure failure;
        uint32_t wanted[KEYS] = {0};
        struct prng prng;
        prng_init(&prng, rows_max);
        for (uint32_t value = 1; value <= 2000; value++) {
            const uint8_t key = (uint8_t)prng_below(&prng, KEYS);
            assert_true(put(pipeline, key, value, wanted[key] != 0));
            wanted[key] = value;
        }
        assert_true(pipeline_finish(pipeline, &failure));
        assert_memory_equal(store.values, wanted, sizeof(wanted));
        const struct pipeline_stats stats = pipeline_stats(pipeline);
        assert_int_equal(stats.rows, 2000);
        assert_int_equal(stats.bytes, 2000 * 5);
        assert_int_equal(stats.retries, 5);
        assert_true(store.applied_count < 1500);
        pipeline_destroy(pipeline);
    }
}

// Goal: the commit from before the cut is lost twice, and the later row of its key still stands.
static void test_pipeline_follows_a_split_and_keeps_the_order(void **state) {
    (void)state;
    struct pipeline *pipeline = make("RR", 100, 60000);
    struct pipeline_failure failure;
    store.watched = 50;
    assert_true(put(pipeline, 60, 1, false));
    pipeline_cut(pipeline, slice_make(&(uint8_t){50}, 1));
    pipeline_cut(pipeline, slice_make(&(uint8_t){50}, 1));
    for (uint8_t key = 40; key < 70; key++) {
        assert_true(put(pipeline, key, 2, key == 60));
    }
    assert_true(pipeline_finish(pipeline, &failure));
    assert_int_equal(store.values[60], 2);
    assert_int_equal(store.across_count, 0);
    assert_int_equal(pipeline_stats(pipeline).rows, 31);
    pipeline_destroy(pipeline);
}

static void test_pipeline_outlasts_a_rate_limit(void **state) {
    (void)state;
    struct pipeline *pipeline = make("LL", 100, 0);
    struct pipeline_failure failure;
    assert_true(put(pipeline, 60, 1, false));
    assert_true(pipeline_finish(pipeline, &failure));
    assert_int_equal(store.values[60], 1);
    pipeline_destroy(pipeline);
}

// Goal: after a drain, an import may forget its keys without reordering their rows.
static void test_pipeline_drains_a_commit_that_is_retried(void **state) {
    (void)state;
    struct pipeline *pipeline = make("RR", 100, 60000);
    struct pipeline_failure failure;
    assert_true(put(pipeline, 60, 1, false));
    pipeline_drain(pipeline);
    assert_int_equal(pipeline_stats(pipeline).rows, 1);
    assert_true(put(pipeline, 60, 2, false));
    assert_true(pipeline_finish(pipeline, &failure));
    assert_int_equal(store.values[60], 2);
    pipeline_destroy(pipeline);
}

// Regression: an import retried a row only when another row followed.
static void test_pipeline_repeats_under_one_id_while_the_caller_is_quiet(void **state) {
    (void)state;
    struct pipeline *pipeline = make("AU", 100, 60000);
    struct pipeline_failure failure;
    assert_true(put(pipeline, 1, 1, false));
    while (pipeline_stats(pipeline).rows == 0) {
        (void)nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
    }
    assert_true(pipeline_finish(pipeline, &failure));
    assert_int_equal(store.calls, 3);
    assert_int_equal(store.applied_count, 1);
    pipeline_destroy(pipeline);
}

// Goal: the wrong row is named, no later one is sent, and a commit in doubt is still resolved.
static void test_pipeline_stops_at_the_wrong_row(void **state) {
    (void)state;
    struct pipeline *pipeline = make("A", 100, 60000);
    struct pipeline_failure failure;
    for (uint8_t key = 0; key < CUT && put(pipeline, key, key == 21 ? POISON : 1, false); key++) {}
    assert_false(pipeline_finish(pipeline, &failure));
    assert_int_equal(failure.tag, POISON);
    assert_int_equal(failure.outcome, LC_ABORTED);
    assert_int_equal(failure.err.status, STATUS_INVALID_ARGUMENT);
    assert_false(put(pipeline, CUT, 1, false));
    assert_string_equal(failure.err.message, status_text(STATUS_INVALID_ARGUMENT));
    assert_int_equal(pipeline_stats(pipeline).rows, 21);
    pipeline_destroy(pipeline);
}

// Goal: refusals of later attempts do not make a lost answer an abort.
// Regression: a row was reported as not written when only its last attempt was refused.
static void test_pipeline_gives_up_with_what_is_known(void **state) {
    (void)state;
    struct pipeline *pipeline = make("AUUUUU", 100, 350);
    struct pipeline_failure failure;
    assert_true(put(pipeline, 1, 7, false));
    assert_false(pipeline_finish(pipeline, &failure));
    assert_int_equal(failure.tag, 7);
    assert_int_equal(failure.outcome, LC_UNKNOWN);
    pipeline_destroy(pipeline);
}

static void test_pipeline_gives_up_when_time_is_up(void **state) {
    (void)state;
    struct pipeline *pipeline = make("R", 100, 0);
    struct pipeline_failure failure;
    assert_true(put(pipeline, 1, 7, false));
    assert_false(pipeline_finish(pipeline, &failure));
    assert_int_equal(failure.tag, 7);
    assert_int_equal(failure.outcome, LC_UNKNOWN);
    assert_int_equal(failure.err.status, STATUS_UNKNOWN_OUTCOME);
    pipeline_destroy(pipeline);
}

// Goal: each row fills a commit, although two would fit into one that does not yield.
static void test_pipeline_yields_with_small_commits(void **state) {
    (void)state;
    static const uint8_t value[192 << 10];
    struct pipeline *pipeline = make("", 100, 60000);
    struct pipeline_failure failure;
    for (uint8_t key = 0; key < 8; key++) {
        assert_true(pipeline_put(
            pipeline, &(struct pipeline_row){.key = slice_make(&key, 1),
                                             .value = slice_make(value, sizeof(value))}));
    }
    assert_true(pipeline_finish(pipeline, &failure));
    assert_int_equal(store.applied_count, 8);
    pipeline_destroy(pipeline);
}

static void test_pipeline_pauses_when_a_node_asks(void **state) {
    (void)state;
    struct pipeline *pipeline = make("PPPP", UINT32_MAX, 60000);
    struct pipeline_failure failure;
    for (uint8_t key = 0; key < 64; key++) {
        assert_true(put(pipeline, key, key, false));
    }
    assert_true(pipeline_finish(pipeline, &failure));
    assert_int_equal(pipeline_stats(pipeline).rows, 64);
    assert_true(store.sent_ns[1] >= store.sent_ns[0] + UINT64_C(1000) * PAUSE_US);
    pipeline_destroy(pipeline);
}

// Regression: the next row expired during each round trip, so all of them were skipped.
static void test_pipeline_outruns_rows_that_are_sorted_by_deadline(void **state) {
    (void)state;
    enum { ROWS = 2000 };
    for (uint32_t keys = 1; keys < CUT; keys *= 3) {
        struct pipeline *pipeline = make("", 100, 60000);
        struct pipeline_failure failure;
        uint32_t wanted[KEYS] = {0};
        for (uint32_t value = 1; value <= ROWS; value++) {
            const uint8_t key = (uint8_t)(value % keys);
            assert_true(put_until(pipeline, key, value, wanted[key] != 0, value));
            wanted[key] = value;
        }
        assert_true(pipeline_finish(pipeline, &failure));
        assert_memory_equal(store.values, wanted, sizeof(wanted));
        const struct pipeline_stats stats = pipeline_stats(pipeline);
        assert_int_equal(stats.rows + stats.skipped_rows, ROWS);
        assert_true(stats.skipped_rows < ROWS / 10);
        pipeline_destroy(pipeline);
    }
}

// Goal: two commits are in flight at once, although no row has been written yet.
static void test_pipeline_widens_its_window_by_skipped_rows(void **state) {
    (void)state;
    struct pipeline *pipeline = make("H", 100, 60000);
    struct pipeline_failure failure;
    for (uint8_t key = 0; key < 8; key++) {
        assert_true(put_until(pipeline, key, 1, false, 1));
    }
    pipeline_drain(pipeline);
    assert_int_equal(pipeline_stats(pipeline).skipped_rows, 8);
    assert_true(put(pipeline, CUT - 1, 1, false));
    assert_true(put(pipeline, CUT, 1, false));
    for (uint32_t waits = 0; pipeline_stats(pipeline).rows < 2; waits++) {
        assert_true(waits < 30000);
        (void)nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
    }
    assert_true(pipeline_finish(pipeline, &failure));
    pipeline_destroy(pipeline);
}

static void test_pipeline_outruns_descending_deadlines(void **state) {
    (void)state;
    enum { ROWS = 16 };
    struct pipeline *pipeline = make("", 100, 60000);
    struct pipeline_failure failure;
    for (uint8_t key = 0; key < ROWS; key++) {
        assert_true(put_until(pipeline, key, 1, true, ROWS - key));
    }
    assert_true(pipeline_finish(pipeline, &failure));
    assert_true(pipeline_stats(pipeline).rows >= ROWS / 2);
    pipeline_destroy(pipeline);
}

// Goal: each row has expired or never does, so the last row of the second kind must stand.
static void test_pipeline_keeps_the_order_of_a_key_around_expired_rows(void **state) {
    (void)state;
    for (uint32_t rows = 10; rows < 300; rows++) {
        struct pipeline *pipeline = make("", 100, 60000);
        struct pipeline_failure failure;
        uint32_t wanted[KEYS] = {0};
        bool seen[KEYS] = {0};
        struct prng prng;
        prng_init(&prng, rows);
        for (uint32_t value = 1; value <= rows; value++) {
            const uint8_t key = (uint8_t)prng_below(&prng, 20);
            const bool expired = prng_below(&prng, 4) == 0;
            assert_true(put_until(pipeline, key, value, seen[key], expired));
            seen[key] = true;
            wanted[key] = expired ? wanted[key] : value;
        }
        assert_true(pipeline_finish(pipeline, &failure));
        assert_memory_equal(store.values, wanted, sizeof(wanted));
        pipeline_destroy(pipeline);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_pipeline_lets_the_last_row_of_a_key_stand),
        cmocka_unit_test(test_pipeline_follows_a_split_and_keeps_the_order),
        cmocka_unit_test(test_pipeline_repeats_under_one_id_while_the_caller_is_quiet),
        cmocka_unit_test(test_pipeline_drains_a_commit_that_is_retried),
        cmocka_unit_test(test_pipeline_outlasts_a_rate_limit),
        cmocka_unit_test(test_pipeline_stops_at_the_wrong_row),
        cmocka_unit_test(test_pipeline_gives_up_with_what_is_known),
        cmocka_unit_test(test_pipeline_gives_up_when_time_is_up),
        cmocka_unit_test(test_pipeline_yields_with_small_commits),
        cmocka_unit_test(test_pipeline_pauses_when_a_node_asks),
        cmocka_unit_test(test_pipeline_outruns_rows_that_are_sorted_by_deadline),
        cmocka_unit_test(test_pipeline_widens_its_window_by_skipped_rows),
        cmocka_unit_test(test_pipeline_outruns_descending_deadlines),
        cmocka_unit_test(test_pipeline_keeps_the_order_of_a_key_around_expired_rows),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
