# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "gateway",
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
        "//dataplane/codec",
        "//dataplane/hlc",
        "//dataplane/obs",
        "//dataplane/port",
        "//dataplane/replica",
        "//dataplane/shard",
        "//txn/apply",
        "//txn/command",
        "//txn/command:command_text",
        "//txn/coordinator",
        "//txn/crdt",
        "//txn/lock",
        "//txn/participant",
        "//txn/router",
        "//txn/trace",
    ],
)
