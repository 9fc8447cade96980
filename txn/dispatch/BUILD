# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "dispatch",
    srcs = [
        "dispatch.c",
        "dispatch_answer.c",
        "dispatch_internal.h",
        "dispatch_line.c",
        "dispatch_parked.c",
        "dispatch_retry.c",
        "dispatch_size.c",
        "dispatch_stray.c",
        "dispatch_take.c",
        "dispatch_tally.c",
        "dispatch_walk.c",
    ],
    hdrs = [
        "dispatch.h",
        "dispatch_parked.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/obs",
        "//dataplane/replica",
        "//dataplane/shard",
        "//dataplane/support",
        "//txn/apply",
        "//txn/command",
        "//txn/outbox",
    ],
)
