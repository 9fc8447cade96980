// SPDX-License-Identifier: Apache-2.0
// Metrics: series by label, buckets, the exported text. Series outlive a test: each uses its own.
#include "dataplane/obs/metrics.h"

#include "tests/unit/dataplane/base/death.h"

#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

// Returns whether whole lines of the export begin with the text.
static bool exports(const char *lines) {
    struct buf buf;
    char wanted[512];
    (void)snprintf(wanted, sizeof(wanted), "\n%s", lines);
    buf_init(&buf, 1 << 20);
    assert_int_equal(buf_append(&buf, SLICE_LITERAL("\n")), STATUS_OK);
    assert_int_equal(metrics_write_text(&buf), STATUS_OK);
    assert_int_equal(buf_append(&buf, slice_make("", 1)), STATUS_OK);
    const bool found = strstr((const char *)buf.data, wanted) != NULL;
    buf_deinit(&buf);
    return found;
}

// Goal: a name has one head, and its series follow in the order of their making, each once.
static void test_metrics_series_of_a_name_stand_together(void **state) {
    (void)state;
    metric_add(metric_of(METRIC_snapshots_total, "in", "done"), 2);
    metrics_count(METRIC_snapshot_bytes_total, "in");
    metric_add(metric_of(METRIC_snapshots_total, "in", "failed"), 1);
    metric_add(metric_of(METRIC_snapshots_total, "in", "done"), 1);
    assert_int_equal(metric_value(metric_of(METRIC_snapshots_total, "in", "done")), 3);
    assert_true(exports("# HELP lightcone_snapshots_total Finished snapshot transfers.\n"
                        "# TYPE lightcone_snapshots_total counter\n"
                        "lightcone_snapshots_total{direction=\"in\",result=\"done\"} 3\n"
                        "lightcone_snapshots_total{direction=\"in\",result=\"failed\"} 1\n"
                        "# HELP"));
}

// Goal: increase() sees a counter's first step, and no gauge claims a 0 that was never measured.
static void test_metrics_counters_begin_at_zero_and_gauges_absent(void **state) {
    (void)state;
    assert_true(exports("lightcone_digest_mismatches_total 0\n"));
    assert_false(exports("lightcone_disk_healthy"));
    metrics_set(METRIC_disk_healthy, NULL, 1);
    assert_true(exports("# TYPE lightcone_disk_healthy gauge\nlightcone_disk_healthy 1\n"));
}

// Goal: nanoseconds come out as seconds, with their sign; names of the process have no prefix.
static void test_metrics_units_and_prefixes(void **state) {
    (void)state;
    metrics_set(METRIC_clock_offset_seconds, NULL, -2500000);
    metrics_set(METRIC_process_open_fds, NULL, 7);
    assert_true(exports("lightcone_clock_offset_seconds -0.002500\n"));
    assert_true(exports("process_open_fds 7\n"));
}

// Goal: a duration lands in the first bucket whose end it does not exceed, at each end.
static void test_metrics_histogram_bucket_edges(void **state) {
    (void)state;
    struct metric *metric = metric_of(METRIC_rpc_duration_seconds, "edges", NULL);
    metric_observe(metric, 0);
    for (unsigned k = 0; k <= 20; k++) {
        const uint64_t end_ns = UINT64_C(64000) << k;
        char line[128];
        metric_observe(metric, end_ns);
        metric_observe(metric, end_ns + 1);
        (void)snprintf(line, sizeof(line),
                       "lightcone_rpc_duration_seconds_bucket{method=\"edges\",le=\"%.6f\"} %u\n",
                       (double)end_ns / 1e9, 2 * k + 2);
        assert_true(exports(line));
    }
    metric_observe(metric, UINT64_MAX);
    assert_int_equal(metric_value(metric), 44);
    assert_true(
        exports("lightcone_rpc_duration_seconds_bucket{method=\"edges\",le=\"+Inf\"} 44\n"));
}

// Goal: buckets are cumulative, and end with sum and count.
static void test_metrics_histogram_text(void **state) {
    (void)state;
    metrics_observe(METRIC_log_sync_duration_seconds, NULL, 3000000);
    metrics_observe(METRIC_log_sync_duration_seconds, NULL, UINT64_C(100000000000));
    assert_true(exports("lightcone_log_sync_duration_seconds_bucket{le=\"0.002048\"} 0\n"
                        "lightcone_log_sync_duration_seconds_bucket{le=\"0.004096\"} 1\n"));
    assert_true(exports("lightcone_log_sync_duration_seconds_bucket{le=\"67.108864\"} 1\n"
                        "lightcone_log_sync_duration_seconds_bucket{le=\"+Inf\"} 2\n"
                        "lightcone_log_sync_duration_seconds_sum 100.003000\n"
                        "lightcone_log_sync_duration_seconds_count 2\n"));
}

// Goal: a buffer that is too small is reported, not overrun.
static void test_metrics_text_respects_the_maximum(void **state) {
    (void)state;
    struct buf buf;
    buf_init(&buf, 100);
    assert_int_equal(metrics_write_text(&buf), STATUS_RESOURCE_EXHAUSTED);
    assert_true(buf.size <= 100);
    buf_deinit(&buf);
}

// Regression: every name that ever had a quota, a rate limit or a home kept its series.
static void test_metrics_last_release_frees_a_series(void **state) {
    (void)state;
    struct metric *held[4];
    const char *const names[] = {"a", "b", "c", "b"};
    for (size_t i = 0; i < 4; i++) {
        held[i] = metric_acquire(METRIC_quota_used_bytes, names[i], NULL);
        metric_add(held[i], 1);
    }
    metric_release(held[3]);
    assert_true(exports("lightcone_quota_used_bytes{keyspace=\"b\"} 2\n"));
    metric_release(held[1]);
    assert_true(exports("lightcone_quota_used_bytes{keyspace=\"a\"} 1\n"
                        "lightcone_quota_used_bytes{keyspace=\"c\"} 1\n"));
    metric_release(held[0]);
    metric_release(held[2]);
    assert_false(exports("# HELP lightcone_quota_used_bytes"));
}

enum { RACED_SERIES = 100, RACED_COUNTS = 100, RACERS = 4 };

static struct metric *raced(unsigned i) {
    char label[16];
    (void)snprintf(label, sizeof(label), "%u", i % RACED_SERIES);
    return metric_of(METRIC_txn_aborts_total, label, NULL);
}

static void *count_up(void *ctx) {
    for (unsigned i = 0; i < RACED_SERIES * RACED_COUNTS; i++) {
        metric_add(raced(i), 1);
    }
    return ctx;
}

// Goal: threads that make and feed the same series lose no update.
static void test_metrics_updates_of_threads_all_count(void **state) {
    (void)state;
    pthread_t threads[RACERS];
    for (unsigned i = 0; i < RACERS; i++) {
        assert_int_equal(pthread_create(&threads[i], NULL, count_up, NULL), 0);
    }
    for (unsigned i = 0; i < RACERS; i++) {
        assert_int_equal(pthread_join(threads[i], NULL), 0);
    }
    for (unsigned i = 0; i < RACED_SERIES; i++) {
        assert_int_equal(metric_value(raced(i)), RACERS * RACED_COUNTS);
    }
}

static void make_with_label(void *label) {
    (void)metric_of(METRIC_replicas, label, NULL);
}

// Goal: a label that is missing, or would break its line, is a bug.
static void test_metrics_bad_label_is_asserted(void **state) {
    (void)state;
    char quoted[] = "a\"b";
    assert_true(death_by_assert(make_with_label, NULL));
    assert_true(death_by_assert(make_with_label, quoted));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_metrics_series_of_a_name_stand_together),
        cmocka_unit_test(test_metrics_counters_begin_at_zero_and_gauges_absent),
        cmocka_unit_test(test_metrics_units_and_prefixes),
        cmocka_unit_test(test_metrics_histogram_bucket_edges),
        cmocka_unit_test(test_metrics_histogram_text),
        cmocka_unit_test(test_metrics_text_respects_the_maximum),
        cmocka_unit_test(test_metrics_last_release_frees_a_series),
        cmocka_unit_test(test_metrics_updates_of_threads_all_count),
        cmocka_unit_test(test_metrics_bad_label_is_asserted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
