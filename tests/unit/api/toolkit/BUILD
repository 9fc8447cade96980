# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = ["//api/toolkit/base"],
) for name in [
    "arena_test",
    "args_test",
    "moment_test",
    "retry_test",
]]

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = ["//api/toolkit/store"],
) for name in [
    "backup_format_test",
    "store_directory_test",
]]

lightcone_cc_test(
    name = "store_sort_test",
    srcs = ["store_sort_test.c"],
    deps = [
        "//api/toolkit/store",
        "//dataplane/base",
    ],
)

lightcone_cc_test(
    name = "dev_cluster_test",
    srcs = ["dev_cluster_test.c"],
    deps = [
        "//api/node:config",
        "//api/toolkit/dev",
        "//dataplane/base",
    ],
)

lightcone_cc_test(
    name = "dev_process_test",
    srcs = ["dev_process_test.c"],
    deps = ["//api/toolkit/dev"],
)

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = ["//api/toolkit/formats"],
) for name in [
    "digest_test",
    "journal_test",
    "keyset_test",
    "sample_test",
]]

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = ["//api/toolkit/session"],
) for name in [
    "json_fields_test",
    "range_test",
    "session_test",
]]

lightcone_cc_test(
    name = "pipeline_test",
    srcs = ["pipeline_test.c"],
    deps = [
        "//api/toolkit/bulk",
        "//dataplane/base",
    ],
)

lightcone_cc_test(
    name = "rows_test",
    srcs = ["rows_test.c"],
    deps = [
        "//api/toolkit/base",
        "//api/toolkit/formats",
        "//dataplane/base",
    ],
)

lightcone_cc_test(
    name = "s3_test",
    srcs = ["s3_test.c"],
    deps = [
        "//api/toolkit/base",
        "//api/toolkit/store",
    ],
)

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = [
        "//api/toolkit/base",
        "//dataplane/base",
    ],
) for name in [
    "table_test",
    "text_test",
]]

lightcone_cc_test(
    name = "columns_test",
    srcs = ["columns_test.c"],
    deps = [
        "//api/toolkit/base",
        "//api/toolkit/session",
    ],
)

lightcone_cc_test(
    name = "document_test",
    srcs = ["document_test.c"],
    deps = [
        "//api/toolkit/base",
        "//api/toolkit/formats",
    ],
)
