# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library", "lightcone_cc_test")

lightcone_cc_library(
    name = "session_world",
    testonly = True,
    srcs = ["session_world.c"],
    hdrs = ["session_world.h"],
    deps = [
        "//dataplane/base",
        "//dataplane/replica",
        "//dataplane/shard",
        "//dataplane/support",
        "//tests/lib:fake_log",
        "//tests/sim/disk",
        "//txn/apply",
        "//txn/changes",
        "//txn/command",
        "//txn/lock",
        "//txn/session",
        "//txn/subscription",
        "//txn/watch",
    ],
)

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = [
        ":session_world",
        "//dataplane/base",
        "//dataplane/replica",
        "//txn/command",
        "//txn/session",
    ],
) for name in [
    "session_claim_test",
    "session_claims_test",
    "session_clock_test",
    "session_fault_test",
    "session_follower_test",
    "session_latch_test",
    "session_locks_test",
    "session_route_test",
    "session_silence_test",
    "session_story_test",
    "session_test",
    "session_versions_test",
    "session_window_test",
]]
