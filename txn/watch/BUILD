# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "watch",
    srcs = glob(
        [
            "*.c",
            "*_internal.h",
        ],
        exclude = ["watch_batch.c"],
    ),
    hdrs = ["watch.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/base:fair_pool",
        "//dataplane/shard",
        "//txn/command",
        "//txn/gateway",
        "//txn/router",
    ],
)

lightcone_cc_library(
    name = "watch_batch",
    srcs = ["watch_batch.c"],
    hdrs = ["watch_batch.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/hlc",
        "//txn/command",
    ],
)
