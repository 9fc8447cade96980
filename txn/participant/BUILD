# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "participant",
    srcs = glob([
        "*.c",
        "*_internal.h",
    ]),
    hdrs = glob(
        ["*.h"],
        exclude = ["*_internal.h"],
    ),
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/base:fair_pool",
        "//dataplane/base:lock_value",
        "//dataplane/base:memory_shares",
        "//dataplane/port",
        "//dataplane/replica",
        "//dataplane/shard",
        "//storage/engine",
        "//storage/mvcc",
        "//txn/apply",
        "//txn/command",
        "//txn/command:command_text",
        "//txn/crdt",
        "//txn/dispatch",
        "//txn/heat",
        "//txn/lock",
        "//txn/trace",
        "//txn/waitroom",
    ],
)
