# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "homes",
    srcs = glob([
        "*.c",
        "*_internal.h",
    ]),
    hdrs = ["homes.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/hlc",
        "//dataplane/obs",
        "//dataplane/shard",
        "//dataplane/support",
        "//txn/command",
        "//txn/crdt",
        "//txn/gateway",
        "//txn/watch",
    ],
)
