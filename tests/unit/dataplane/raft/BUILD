# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library", "lightcone_cc_test")

package(default_visibility = ["//tests/mutants:__pkg__"])

lightcone_cc_library(
    name = "raft_world",
    testonly = True,
    srcs = [
        "raft_world.c",
        "raft_world_internal.h",
        "raft_world_members.c",
        "raft_world_net.c",
    ],
    hdrs = ["raft_world.h"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/port",
        "//dataplane/raft",
        "//dataplane/support",
    ],
)

lightcone_cc_test(
    name = "raft_random_test",
    size = "medium",
    srcs = ["raft_random_test.c"],
    deps = [
        ":raft_world",
        "//dataplane/base",
        "//dataplane/raft",
    ],
)

lightcone_cc_test(
    name = "raft_script_test",
    srcs = ["raft_script_test.c"],
    args = ["$(locations //tests/data/raft:scripts)"],
    data = ["//tests/data/raft:scripts"],
    deps = [
        ":raft_world",
        "//dataplane/base",
        "//dataplane/raft",
    ],
)

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = [
        ":raft_world",
        "//dataplane/base",
        "//dataplane/port",
        "//dataplane/raft",
    ],
) for name in [
    "raft_core_test",
    "raft_distance_test",
    "raft_log_test",
    "raft_membership_test",
    "raft_message_test",
    "raft_paper_test",
    "raft_quorum_test",
    "raft_snapshot_test",
]]
