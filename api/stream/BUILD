# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "lock_wait",
    srcs = ["lock_wait.c"],
    hdrs = ["lock_wait.h"],
    visibility = ["//tests/unit/api/stream:__pkg__"],
    deps = [
        "//dataplane/base",
        "//dataplane/base:lock_value",
        "//txn/command",
    ],
)

lightcone_cc_library(
    name = "lock_line",
    srcs = ["lock_line.c"],
    hdrs = ["lock_line.h"],
    visibility = ["//tests/unit/api/stream:__pkg__"],
    deps = ["//dataplane/base"],
)

lightcone_cc_library(
    name = "stream",
    srcs = glob(
        [
            "*.c",
            "stream_*.h",
        ],
        exclude = ["lock_*.c"],
    ),
    hdrs = [
        "effect_wire.h",
        "stream.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        ":lock_line",
        ":lock_wait",
        "//api/access",
        "//api/data",
        "//api/homes:home_lookup",
        "//api/homes:home_wire",
        "//api/node",
        "//controlplane/node:node_core",
        "//api/proto:wire",
        "//api/rpc",
        "//dataplane/base",
        "//txn/collection",
        "//txn/command",
        "//txn/gateway",
        "//txn/watch:watch_batch",
    ],
)
