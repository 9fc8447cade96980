# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "formats",
    srcs = glob(["*.c"]) + [
        "csv_export.h",
        "rows_columns.h",
        "rows_internal.h",
    ],
    hdrs = glob(
        ["*.h"],
        exclude = [
            "csv_export.h",
            "rows_columns.h",
            "rows_internal.h",
        ],
    ),
    visibility = ["//api/toolkit:users"],
    deps = [
        "//api/toolkit/base",
        "//dataplane/base",
        "//dataplane/codec:json",
        "//dataplane/shard",
        "//deploy/bazel/sys:z",
        "//txn/collection:format",
        "//txn/command",
    ],
)
