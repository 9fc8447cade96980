# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "apply",
    srcs = glob([
        "*.c",
        "*_internal.h",
        "legacy/*.c",
    ]),
    hdrs = glob(
        ["*.h"],
        exclude = ["*_internal.h"],
    ),
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/base:fair_pool",
        "//dataplane/codec",
        "//dataplane/hlc",
        "//dataplane/obs",
        "//dataplane/port",
        "//dataplane/shard",
        "//storage/engine",
        "//storage/engine:miss_cache",
        "//storage/mvcc",
        "//storage/snapshot",
        "//storage/spans",
        "//txn/command",
        "//txn/crdt",
        "//txn/lock",
        "//txn/outbox",
        "//txn/trace",
    ],
)
