// SPDX-License-Identifier: Apache-2.0
// What a debug bundle keeps of log lines, metrics and settings, including fields that no node
// writes yet.
#include "api/proto/lightcone.pb-c.h"
#include "api/toolkit/base/text.h"
#include "api/tools/diagnose/bundle/bundle.h"
#include "dataplane/obs/metrics_list.h"
#include "tests/lib/test.h"

#include <stdio.h>
#include <string.h>

#define STAMP "ts=2026-11-20T12:00:00.123456Z hlc=7 "
#define HEAD  STAMP "level=warn event="

// NULL expects the line to be dropped.
static void expect(const char *line, const char *expected) {
    struct buf out;
    buf_init(&out, TEXT_BUF_MAX);
    assert_int_equal(redact_log_line(slice_from_string(line), &out), expected != NULL);
    if (expected != NULL) {
        assert_string_equal(text_string(&out), expected);
        assert_true(redact_log_line(slice_from_string(expected), &out));
        assert_string_equal(text_string(&out), expected);
    }
    buf_deinit(&out);
}

TEST(test_listed_fields_are_kept) {
    const char *const lines[] = {
        HEAD "rpc.slow method=Commit keyspace=shop@eu ms=12 status=OK waited=lock lock_ms=9",
        HEAD "node.skew.changed node=1 from=ok to=quarantined why=\"5 ms ahead\" skew_ms=-200",
        HEAD "transport.connected peer=2 remote=[::1]:1 direction=in truncated=true",
        "ts=2026-11-20T12:00:00.123456Z level=info event=node.ready",
    };
    for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
        expect(lines[i], lines[i]);
    }
}

TEST(test_other_fields_are_redacted) {
    expect(HEAD "rpc.slow key=4111 shard=x", HEAD "rpc.slow key=" REDACTED " shard=" REDACTED);
    expect(HEAD "future.event reason=word n_ms=1", HEAD "future.event reason=" REDACTED " n_ms=1");
    expect(HEAD "shard.unsafe_recovery by=42 reason=\"a\\\" shard=7 \\\\\" last=3",
           HEAD "shard.unsafe_recovery by=" REDACTED " reason=" REDACTED " last=3");
    expect(HEAD "node.address peer=ann:pw@host:1 rpc=s3://pw reason=lc_12_ab",
           HEAD "node.address peer=" REDACTED " rpc=" REDACTED " reason=" REDACTED);
}

// Regression: ids that an application had chosen appeared as they were.
TEST(test_transaction_ids_are_hashed) {
    const struct slice line =
        SLICE_LITERAL(HEAD "rpc.slow txn=6f7264657221 holder=6f7264657221 txn=6f7264657222");
    char hashes[3][17];
    struct buf out;
    buf_init(&out, TEXT_BUF_MAX);
    assert_true(redact_log_line(line, &out));
    assert_int_equal(sscanf(text_string(&out),
                            HEAD "rpc.slow txn=hash-%16s holder=hash-%16s txn=hash-%16s", hashes[0],
                            hashes[1], hashes[2]),
                     3);
    assert_null(strstr(text_string(&out), "6f72646572"));
    assert_string_equal(hashes[0], hashes[1]);
    assert_string_not_equal(hashes[0], hashes[2]);
    expect(text_string(&out), text_string(&out));
    buf_deinit(&out);
}

TEST(test_a_fatal_error_keeps_its_location_and_cause) {
    expect(HEAD "node.fatal why=\"FATAL at a/b.c:12: key x: No space left on device\"",
           HEAD "node.fatal why=\"FATAL at a/b.c:12: " REDACTED ": No space left on device\"");
    expect(HEAD "node.fatal why=\"/home/ann: key x\"", HEAD "node.fatal why=\"" REDACTED "\"");
}

TEST(test_other_lines_are_dropped) {
    expect("", NULL);
    expect("password=x", NULL);
    expect(HEAD "audit.admin node=1", NULL);
    expect(STAMP "level=debug event=raft.election.ended", NULL);
    expect(HEAD "node.ready and free text", NULL);
    expect(HEAD "node.skew.changed why=\"\x1b\"", NULL);
}

TEST(test_lines_that_ran_together_leak_nothing) {
    static const char first[] =
        HEAD "transport.disconnected peer=2 reason=\"end of file\" status=IO";
    static const char second[] = HEAD "shard.unsafe_recovery reason=secret by=\" secret\"";
    struct buf line;
    struct buf out;
    buf_init(&line, TEXT_BUF_MAX);
    buf_init(&out, TEXT_BUF_MAX);
    for (size_t i = 0; i < sizeof(first); i++) {
        for (size_t k = 0; k < sizeof(second); k++) {
            buf_reset(&line);
            text_add(&line, slice_make(first, i));
            text_add(&line, slice_make(second, k));
            if (redact_log_line(buf_slice(&line), &out)) {
                assert_null(strstr(text_string(&out), "secret"));
            }
        }
    }
    buf_deinit(&line);
    buf_deinit(&out);
}

TEST(test_series_with_unknown_labels_are_dropped) {
    struct buf out;
    buf_init(&out, TEXT_BUF_MAX);
    assert_int_equal(
        redact_metrics("# HELP a b\na 1\nb{le=\"1\",key=\"k\"} 2\nc{le=\"1\"} 3\n", &out), 1);
    assert_string_equal(text_string(&out), "# HELP a b\na 1\nc{le=\"1\"} 3\n");
    buf_deinit(&out);
}

TEST(test_every_label_of_a_node_is_known) {
#define LABELS(type, name, help, ...) __VA_ARGS__,
    const char *const labels[] = {METRICS_LIST(LABELS)};
    struct buf out;
    buf_init(&out, TEXT_BUF_MAX);
    for (size_t i = 0; i < sizeof(labels) / sizeof(labels[0]); i++) {
        if (labels[i] == NULL) { continue; }
        char series[TEXT_SIZE];
        (void)snprintf(series, sizeof(series), "a{%s=\"b\"} 1\n", labels[i]);
        if (redact_metrics(series, &out) > 0) { fail_msg("the allowlist lacks %s", labels[i]); }
    }
    buf_deinit(&out);
}

TEST(test_unknown_settings_are_redacted) {
    const char *const cases[][3] = {
        {"tls.password", "1234", REDACTED}, {"join", "a:1,ann:pw@b:2", REDACTED},
        {"join", "a:1,b:2", "a:1,b:2"},     {"future_ms", "5", "5"},
        {"future_ms", "word", REDACTED},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        json_t *value = redact_setting(cases[i][0], cases[i][1]);
        assert_string_equal(json_string_value(value), cases[i][2]);
        json_decref(value);
    }
}

TEST(test_an_unlisted_message_keeps_only_numbers) {
    Lightcone__V1__Pin pin = LIGHTCONE__V1__PIN__INIT;
    pin.id = UINT64_MAX;
    pin.owner = (char *)"ann";
    json_t *json = redact_message(&pin.base);
    assert_string_equal(json_string_value(json_object_get(json, "id")), "18446744073709551615");
    assert_string_equal(json_string_value(json_object_get(json, "owner")), REDACTED);
    json_decref(json);
}
