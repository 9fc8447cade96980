# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

lightcone_cc_test(
    name = "backup_legacy_test",
    srcs = ["backup_legacy_test.c"],
    deps = [
        "//api/tools/backup/create",
        "//api/tools/backup/format",
        "//dataplane/shard",
    ],
)

lightcone_cc_test(
    name = "backup_names_test",
    srcs = ["backup_names_test.c"],
    deps = [
        "//api/toolkit/base",
        "//api/tools/backup/format",
    ],
)

lightcone_cc_test(
    name = "backup_replace_test",
    srcs = ["backup_replace_test.c"],
    deps = [
        "//api/tools/backup/restore",
        "//api/tools/backup/staging",
    ],
)

lightcone_cc_test(
    name = "backup_stale_test",
    srcs = ["backup_stale_test.c"],
    deps = [
        "//api/tools/backup/format",
        "//api/tools/backup/live",
    ],
)

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = ["//api/tools/send/sink"],
) for name in [
    "breaker_test",
    "line_file_test",
]]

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

lightcone_cc_test(
    name = "ledger_test",
    srcs = ["ledger_test.c"],
    deps = [
        "//api/toolkit/base",
        "//api/tools/ledger:files",
    ],
)

lightcone_cc_test(
    name = "query_test",
    srcs = ["query_test.c"],
    deps = [
        "//api/toolkit/base",
        "//api/tools/query",
        "//dataplane/base",
        "//deploy/bazel/sys:sqlite",
    ],
)
