# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "interactive",
    srcs = [
        "interactive.c",
        "interactive_internal.h",
        "interactive_reads.c",
        "interactive_retry.c",
        "interactive_scan.c",
        "interactive_use.c",
    ],
    hdrs = [
        "interactive.h",
        "interactive_retry.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/shard",
        "//txn/command",
    ],
)
