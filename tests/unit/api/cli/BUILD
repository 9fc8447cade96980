# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

lightcone_cc_test(
    name = "bundle_redact_test",
    srcs = ["bundle_redact_test.c"],
    deps = [
        "//api/proto:lightcone",
        "//api/toolkit/base",
        "//api/tools/diagnose/bundle",
        "//dataplane/obs",
    ],
)

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = [
        "//api/toolkit/base",
        "//api/toolkit/formats",
        "//dataplane/base",
    ],
) for name in [
    "arena_test",
    "args_test",
    "digest_test",
    "journal_test",
    "keyset_test",
    "moment_test",
    "retry_test",
    "rows_test",
    "sample_test",
    "table_test",
    "text_test",
]]

# Whole lines and what needs the client library.
[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = [
        "//api/cli",
        "//dataplane/base",
        "//deploy/bazel/sys:jansson",
    ],
) for name in [
    "backup_directory_test",
    "backup_format_test",
    "backup_names_test",
    "backup_sort_test",
    "backup_stale_test",
    "backup_replace_test",
    "breaker_test",
    "cli_test",
    "commands_test",
    "findings_test",
    "json_fields_test",
    "line_file_test",
    "pipeline_test",
    "range_test",
    "s3_test",
    "session_test",
    "shard_order_test",
    "statement_test",
]]

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = [
        "//api/node:config",
        "//api/toolkit/dev",
        "//dataplane/base",
    ],
) for name in [
    "dev_cluster_test",
    "dev_process_test",
]]

lightcone_cc_test(
    name = "ledger_test",
    srcs = ["ledger_test.c"],
    deps = [
        "//api/toolkit/base",
        "//api/tools/ledger:files",
    ],
)
