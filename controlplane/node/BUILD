# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

# One node without I/O: what the process and the simulator both run.
lightcone_cc_library(
    name = "node_core",
    srcs = glob(
        [
            "*.c",
            "*_internal.h",
        ],
        exclude = ["node_watchdog.c"],
    ),
    hdrs = glob(
        ["*.h"],
        exclude = [
            "*_internal.h",
            "node_watchdog.h",
        ],
    ),
    visibility = ["//api:__subpackages__"],
    deps = [
        ":node_watchdog",
        "//controlplane/catalog",
        "//controlplane/node/catalog",
        "//controlplane/node/cleanup",
        "//controlplane/node/clock",
        "//controlplane/node/health",
        "//controlplane/node/homes",
        "//controlplane/node/host",
        "//controlplane/node/host:types",
        "//controlplane/node/recovery",
        "//controlplane/node/shards",
        "//controlplane/operations",
        "//dataplane/base",
        "//dataplane/base:memory_shares",
        "//dataplane/obs",
        "//dataplane/port",
        "//dataplane/replica",
        "//dataplane/support",
        "//storage/engine",
        "//storage/engine:write_buffer",
        "//storage/raftlog",
        "//txn/apply",
        "//txn/changes",
        "//txn/collection",
        "//txn/gateway",
        "//txn/homes",
        "//txn/router",
        "//txn/subscription",
        "//txn/trace",
        "//txn/watch",
    ],
    alwayslink = True,  # the folders call back through host/
)

# Judges the disk by the time its syncs take.
lightcone_cc_library(
    name = "node_watchdog",
    srcs = ["node_watchdog.c"],
    hdrs = ["node_watchdog.h"],
    visibility = ["//api:__subpackages__"],
    deps = ["//dataplane/base"],
)
