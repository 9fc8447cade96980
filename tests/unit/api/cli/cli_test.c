// SPDX-License-Identifier: Apache-2.0
// Whole lines without a server: what goes where, and which exit code.
#include "api/toolkit/base/cli.h"

#include "api/cli/commands.h"
#include "api/cli/dispatch.h"
#include "api/toolkit/base/json_report.h"
#include "api/toolkit/base/reason.h"
#include "dataplane/base/cluster_version.h"
#include "dataplane/base/mem.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

struct run {
    enum cli_exit exit;
    char *out;
    char *err;
};

enum { WORDS_MAX = 16 };

static struct run run_words(const char *const *words) {
    char *argv[WORDS_MAX + 1] = {NULL};
    int argc = 0;
    while (words[argc] != NULL) {
        argv[argc] = (char *)words[argc];
        argc++;
    }
    struct run run = {.out = NULL};
    size_t out_size = 0;
    size_t err_size = 0;
    struct cli cli = {.in = stdin,
                      .out = open_memstream(&run.out, &out_size),
                      .err = open_memstream(&run.err, &err_size)};
    assert_non_null(cli.out);
    assert_non_null(cli.err);
    run.exit = cli_run(&cli, argc, argv);
    assert_int_equal(fclose(cli.out), 0);
    assert_int_equal(fclose(cli.err), 0);
    return run;
}

#define RUN(...) run_words((const char *const[]){"lightcone", __VA_ARGS__, NULL})

static void end(struct run *run) {
    mem_free(run->out);
    mem_free(run->err);
}

static void assert_usage(struct run run, const char *part) {
    assert_int_equal(run.exit, CLI_USAGE);
    assert_string_equal(run.out, "");
    if (strstr(run.err, part) == NULL) { fail_msg("%s", run.err); }
    assert_non_null(strstr(run.err, "next: lightcone help"));
    end(&run);
}

// Goal: a wrong line is exit code 2, nothing on out, and what is wrong on err.
static void test_cli_run_refuses_wrong_lines(void **state) {
    (void)state;
    assert_usage(RUN("nonsense"), "\"nonsense\": no such command");
    assert_usage(RUN("kv", "got"), "\"kv got\": no such command");
    assert_usage(RUN("--nonsense", "kv", "get"), "--nonsense: no such global option");
    assert_usage(RUN("kv", "--raw", "get"), "--raw: no such global option");
    assert_usage(RUN("kv", "get", "a"), "missing operand: expected KEYSPACE KEY");
    assert_usage(RUN("kv", "get", "a", "b", "c"), "unexpected operand \"c\"");
    assert_usage(RUN("kv", "get", "a", "b", "--limit", "3"), "--limit: no such option");
    assert_usage(RUN("version", "x"), "expected none");
    assert_usage(RUN("kv", "scan", "a", "--limit", "-3"), "\"-3\" is not a number");
    assert_usage(RUN("kv", "scan", "a", "--prefix", "x", "--end", "y"),
                 "--prefix cannot be used with");
    assert_usage(RUN("kv", "scan", "a", "--start", "y", "--end", "x"), "--end must be greater");
    assert_usage(RUN("kv", "get", "a", "\\q"), "is not a valid escape");
    assert_usage(RUN("kv", "get", "a", "b", "--consistency", "often"), "is not one of strong|");
    assert_usage(RUN("kv", "get", "a", "b", "--at", "noon"), "\"noon\" is not a valid timestamp");
    assert_usage(RUN("kv", "get", "a", "b", "--consistency", "at"), "requires --at");
    assert_usage(RUN("kv", "scan", "a", "--consistency", "bounded"), "requires --max-staleness");
    assert_usage(RUN("kv", "get", "a", "b", "--max-staleness", "5"), "is not a valid duration");
    assert_usage(RUN("kv", "get", "a", "b", "--max-staleness", "0s"), "is out of range");
    assert_usage(RUN("kv", "get", "a", "b", "--at", "9", "--consistency", "any"),
                 "--at cannot be used with --consistency any");
    assert_usage(RUN("kv", "get", "a", "b", "--at", "9", "--session", "9"),
                 "--session cannot be used with --at");
    assert_usage(RUN("kv", "get", "a", "b", "--at", "-9s", "--read-index"), "--read-index cannot");
    assert_usage(RUN("kv", "incr", "a", "b", "much"), "N: \"much\" is not a 64-bit integer");
    assert_usage(RUN("kv", "incr", "a", "b", "--min", "1.5"),
                 "--min: \"1.5\" is not a 64-bit integer");
    assert_usage(RUN("txn", "run", "a"), "missing operand: expected KEYSPACE FILE|-");
    assert_usage(RUN("txn", "run", "a", "/dev/null"), "/dev/null: contains no statements");
    assert_usage(RUN("kv", "put", "a", "b"), "either VALUE or --value-file");
    assert_usage(RUN("kv", "put", "a", "b", "c", "--txn-id", "00"),
                 "is not a valid transaction id");
    assert_usage(RUN("kv", "put", "a", "b", "c", "--txn-id", "00000000000000000000000000000000"),
                 "is not a valid transaction id");
    assert_usage(RUN("cluster", "init", "--replicas", "2"), "an odd number");
    assert_usage(RUN("keyspace", "create", "a", "--shards", "2", "--split-at", "b"),
                 "--split-at cannot be used with");
    assert_usage(RUN("keyspace", "create", "a", "--split-at", "b", "--split-at", "b"),
                 "duplicate split key");
    assert_usage(RUN("keyspace", "create", "a", "--sample", "f"), "--sample requires --shards");
    assert_usage(RUN("shard", "show", "0"), "SHARD: \"0\" is not a number");
    assert_usage(RUN("--address", "nowhere", "cluster", "status"), "--address: \"nowhere\"");
}

// Goal: without a command there is help on err and exit code 2; asked for, on out and 0.
static void test_cli_run_shows_help(void **state) {
    (void)state;
    struct run run = run_words((const char *const[]){"lightcone", NULL});
    assert_int_equal(run.exit, CLI_USAGE);
    assert_string_equal(run.out, "");
    assert_non_null(strstr(run.err, "usage: lightcone NOUN VERB"));
    end(&run);
    static const char *const asked[][4] = {
        {"lightcone", "--help", NULL}, {"lightcone", "-h", NULL},
        {"lightcone", "help", NULL},   {"lightcone", "help", "kv", NULL},
        {"lightcone", "kv", "--help"}, {"lightcone", "kv", "help", NULL},
    };
    for (size_t i = 0; i < sizeof(asked) / sizeof(asked[0]); i++) {
        run = run_words((const char *const[]){asked[i][0], asked[i][1], asked[i][2], NULL});
        assert_int_equal(run.exit, CLI_OK);
        assert_string_equal(run.err, "");
        assert_non_null(strstr(run.out, "lightcone"));
        end(&run);
    }
    run = RUN("kv");
    assert_int_equal(run.exit, CLI_USAGE);
    assert_non_null(strstr(run.err, "kv checksum"));
    end(&run);
}

// Goal: help for a command wins over its missing operands, and its own --format hides the global.
static void test_cli_run_shows_help_of_a_command(void **state) {
    (void)state;
    struct run run = RUN("kv", "import", "--help");
    assert_int_equal(run.exit, CLI_OK);
    assert_non_null(strstr(run.out, "usage: lightcone kv import [OPTIONS] KEYSPACE FILE|-"));
    assert_non_null(strstr(run.out, "auto|jsonl|json|csv|tsv|debian"));
    assert_null(strstr(run.out, "--format table|json"));
    end(&run);
}

// Goal: with --format json, errors are JSON too, wherever the option stands.
static void test_cli_run_reports_errors_as_json(void **state) {
    (void)state;
    static const char *const lines[][7] = {
        {"lightcone", "--format", "json", "kv", "get", "a", NULL},
        {"lightcone", "kv", "--format=json", "get", "a", NULL},
        {"lightcone", "kv", "get", "a", "--format", "json", NULL},
    };
    for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
        struct run run = run_words(lines[i]);
        assert_int_equal(run.exit, CLI_USAGE);
        assert_string_equal(run.out, "");
        json_t *root = json_loads(run.err, 0, NULL);
        assert_non_null(root);
        json_t *error = json_object_get(root, "error");
        assert_string_equal(json_string_value(json_object_get(error, "status")),
                            "INVALID_ARGUMENT");
        assert_string_equal(json_string_value(json_object_get(error, "hint")),
                            "lightcone help kv get");
        json_decref(root);
        end(&run);
    }
}

// Regression: --format json dropped every warning. Scripts parse err as one value, so warnings
// before and after an error must share its object.
static void test_cli_warn_joins_the_json_error(void **state) {
    (void)state;
    char *text = NULL;
    size_t size = 0;
    struct cli cli = {.out = stdout, .err = open_memstream(&text, &size), .format = CLI_JSON};
    cli_hold_reports(&cli);
    cli_warn(&cli, "warning: before");
    assert_int_equal(cli_fail_text(&cli, STATUS_IO, "failed", NULL), CLI_FAILED);
    cli_warn(&cli, "after \xff");
    cli_release_reports(&cli);
    assert_int_equal(fclose(cli.err), 0);
    json_t *root = json_loads(text, 0, NULL);
    const char *parts[3] = {NULL};
    assert_int_equal(json_unpack(root, "{s:[ss!],s:{s:s}}", "warnings", &parts[0], &parts[1],
                                 "error", "message", &parts[2]),
                     0);
    assert_string_equal(parts[0], "before");
    assert_string_equal(parts[1], "after \\xff");
    assert_string_equal(parts[2], "failed");
    json_decref(root);
    mem_free(text);
}

// Goal: warnings are printed at once unless they are held, and only a bounded number is held.
static void test_cli_warn_prints_json_lines(void **state) {
    (void)state;
    enum { WIDTH = 1000, COUNT = 2 * JSON_REPORT_WARNINGS_SIZE_MAX / WIDTH };
    char *text = NULL;
    size_t size = 0;
    struct cli cli = {.out = stdout, .err = open_memstream(&text, &size), .format = CLI_JSON};
    cli_warn(&cli, "now");
    assert_int_equal(fflush(cli.err), 0);
    assert_string_equal(text, "{\"warnings\":[\"now\"]}\n");
    cli_hold_reports(&cli);
    for (int i = 0; i < COUNT; i++) {
        cli_warn(&cli, "%*s", WIDTH, "#");
    }
    assert_int_equal(fflush(cli.err), 0);
    assert_true(size > JSON_REPORT_WARNINGS_SIZE_MAX);
    cli_release_reports(&cli);
    assert_int_equal(fclose(cli.err), 0);
    int printed = 0;
    for (size_t i = 0; i < size; i++) {
        printed += text[i] == '#';
    }
    assert_int_equal(printed, COUNT);
    mem_free(text);
}

// Goal: a result that could not be written is a failure that says why.
static void test_cli_run_reports_a_full_disk(void **state) {
    (void)state;
    char *text = NULL;
    size_t size = 0;
    char program[] = "lightcone";
    char command[] = "version";
    char *argv[] = {program, command, NULL};
    struct cli cli = {
        .in = stdin, .out = fopen("/dev/full", "w"), .err = open_memstream(&text, &size)};
    assert_non_null(cli.out);
    assert_int_equal(cli_run(&cli, 2, argv), CLI_FAILED);
    (void)fclose(cli.out);
    assert_int_equal(fclose(cli.err), 0);
    assert_string_equal(text, "lightcone: writing the result: No space left on device\n");
    mem_free(text);
}

// Goal: results are one JSON value.
static void test_cli_run_prints_json(void **state) {
    (void)state;
    struct run run = RUN("version", "--format", "json");
    assert_int_equal(run.exit, CLI_OK);
    json_t *root = json_loads(run.out, 0, NULL);
    assert_true(json_is_string(json_object_get(root, "version")));
    assert_true(json_is_string(json_object_get(root, "commit")));
    assert_int_equal(json_integer_value(json_object_get(root, "cluster_version_max")),
                     CLUSTER_VERSION_MAX);
    json_decref(root);
    end(&run);
}

// Goal: where nobody listens, the answer is a failure that says what to look at, not a hang.
static void test_cli_run_reports_an_unreachable_node(void **state) {
    (void)state;
    struct run run = RUN("--timeout", "300", "--address", "127.0.0.1:1", "cluster", "status");
    assert_int_equal(run.exit, CLI_FAILED);
    assert_string_equal(run.out, "");
    assert_non_null(strstr(run.err, "127.0.0.1:1"));
    assert_non_null(strstr(run.err, "next: check --address"));
    end(&run);
}

// Goal: files that are missing or wrong are named before anything is connected.
static void test_cli_run_names_bad_files(void **state) {
    (void)state;
    struct run run = RUN("kv", "import", "a", "/nonexistent");
    assert_int_equal(run.exit, CLI_FAILED);
    assert_non_null(strstr(run.err, "/nonexistent: No such file"));
    end(&run);
    run = RUN("keyspace", "create", "a", "--shards", "2", "--sample", "/nonexistent");
    assert_int_equal(run.exit, CLI_FAILED);
    assert_non_null(strstr(run.err, "--sample: /nonexistent: No such file"));
    end(&run);
}

// Goal: outcomes map to exit codes; unknown is neither success nor failure.
static void test_cli_exit_of_tells_unknown_from_failed(void **state) {
    (void)state;
    assert_int_equal(cli_exit_of(STATUS_OK), CLI_OK);
    assert_int_equal(cli_exit_of(STATUS_NOT_FOUND), CLI_FAILED);
    assert_int_equal(cli_exit_of(STATUS_UNKNOWN_OUTCOME), CLI_UNKNOWN);
}

// Goal: bytes and timestamps keep their value in JSON.
static void test_cli_json_keeps_bytes_and_timestamps(void **state) {
    (void)state;
    json_t *object = json_object();
    cli_json_bytes(object, "key", SLICE_LITERAL("a\0b"));
    cli_json_bytes(object, "value", SLICE_LITERAL("\xff\xfe\xfd"));
    cli_json_timestamp(object, "closed", UINT64_C(7353239052178513920));
    cli_json_timestamp(object, "never", 0);
    assert_int_equal(json_string_length(json_object_get(object, "key")), 3);
    assert_null(json_object_get(object, "value"));
    assert_string_equal(json_string_value(json_object_get(object, "value_base64")), "//79");
    assert_string_equal(json_string_value(json_object_get(object, "closed")),
                        "7353239052178513920");
    assert_string_equal(json_string_value(json_object_get(object, "closed_text")),
                        "2026-11-21T01:26:17.973270Z+0");
    assert_string_equal(json_string_value(json_object_get(object, "never")), "0");
    assert_true(json_is_null(json_object_get(object, "never_text")));
    json_decref(object);
}

static bool names_isolation(const char *message) {
    char *text = NULL;
    size_t size = 0;
    struct cli cli = {
        .out = stdout, .err = open_memstream(&text, &size), .isolation = "node 1 is isolated"};
    assert_non_null(cli.err);
    (void)cli_fail_text(&cli, STATUS_DEADLINE_EXCEEDED, message, NULL);
    assert_int_equal(fclose(cli.err), 0);
    const bool found = strstr(text, "note: node 1 is isolated") != NULL;
    mem_free(text);
    return found;
}

static void test_cli_fail_names_isolation_except_for_a_stale_replica(void **state) {
    (void)state;
    assert_true(names_isolation("shard 16 has no known leader"));
    assert_false(names_isolation("the replica may be older than the keyspace's maximum read age"));
    assert_false(names_isolation(
        "a:1: shard 16: the replica may be older than the keyspace's maximum read age"));
}

static void test_reason_is_prefers_the_reason_to_the_message(void **state) {
    (void)state;
    static const char wanted[] = PROTO_REASON_NO_SUCH_KEYSPACE;
    assert_true(reason_is(wanted, wanted, STATUS_NOT_FOUND, "reworded"));
    assert_true(reason_is(wanted, "", STATUS_NOT_FOUND, "keyspace: no such keyspace"));
    assert_false(reason_is(wanted, "OTHER", STATUS_NOT_FOUND, "no such keyspace"));
    assert_false(reason_is(wanted, NULL, STATUS_NOT_FOUND, NULL));
}

int main(void) {
    (void)unsetenv("LIGHTCONE_ADDRESS");
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_cli_run_refuses_wrong_lines),
        cmocka_unit_test(test_cli_run_shows_help),
        cmocka_unit_test(test_cli_run_shows_help_of_a_command),
        cmocka_unit_test(test_cli_run_reports_errors_as_json),
        cmocka_unit_test(test_cli_warn_joins_the_json_error),
        cmocka_unit_test(test_cli_warn_prints_json_lines),
        cmocka_unit_test(test_cli_run_reports_a_full_disk),
        cmocka_unit_test(test_cli_run_prints_json),
        cmocka_unit_test(test_cli_run_reports_an_unreachable_node),
        cmocka_unit_test(test_cli_run_names_bad_files),
        cmocka_unit_test(test_cli_fail_names_isolation_except_for_a_stale_replica),
        cmocka_unit_test(test_reason_is_prefers_the_reason_to_the_message),
        cmocka_unit_test(test_cli_exit_of_tells_unknown_from_failed),
        cmocka_unit_test(test_cli_json_keeps_bytes_and_timestamps),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
