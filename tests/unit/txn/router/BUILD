# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library", "lightcone_cc_test")

lightcone_cc_library(
    name = "router_world",
    testonly = True,
    srcs = ["router_world.c"],
    hdrs = ["router_world.h"],
    deps = [
        "//dataplane/base",
        "//dataplane/replica",
        "//dataplane/shard",
        "//dataplane/support",
        "//tests/lib:fake_jobs",
        "//tests/lib:fake_log",
        "//tests/sim/disk",
        "//txn/apply",
        "//txn/changes",
        "//txn/command",
        "//txn/lock",
        "//txn/router",
        "//txn/subscription",
        "//txn/watch",
    ],
)

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = [
        ":router_world",
        "//dataplane/base",
        "//dataplane/replica",
        "//txn/command",
        "//txn/router",
    ],
) for name in [
    "router_clock_test",
    "router_cutoff_test",
    "router_fault_test",
    "router_probe_test",
    "router_route_test",
    "router_silence_test",
    "router_story_test",
    "router_test",
    "router_transit_test",
]]
