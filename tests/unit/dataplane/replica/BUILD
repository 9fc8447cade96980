load("//deploy/bazel:defs.bzl", "lightcone_cc_library", "lightcone_cc_test")

package(default_visibility = ["//tests/mutants:__pkg__"])

lightcone_cc_test(
    name = "replica_merge_test",
    srcs = ["replica_merge_test.c"],
    deps = [":replica_world"],
)

lightcone_cc_test(
    name = "replica_test",
    size = "small",
    srcs = ["replica_test.c"],
    deps = [
        "//dataplane/base",
        "//dataplane/replica",
        "//tests/lib:fake_log",
    ],
)

lightcone_cc_test(
    name = "replica_members_test",
    size = "small",
    srcs = ["replica_members_test.c"],
    deps = [
        "//dataplane/base",
        "//dataplane/raft",
        "//dataplane/replica",
        "//dataplane/shard",
    ],
)

# Three tables with many shards, for the tests below.
lightcone_cc_library(
    name = "replica_cluster",
    testonly = True,
    srcs = ["replica_cluster.c"],
    hdrs = ["replica_cluster.h"],
    deps = [
        "//dataplane/base",
        "//dataplane/replica",
        "//deploy/bazel/sys:cmocka",
    ],
)

lightcone_cc_test(
    name = "replica_leads_test",
    size = "small",
    srcs = ["replica_leads_test.c"],
    deps = [
        ":replica_cluster",
        "//dataplane/base",
        "//dataplane/replica",
    ],
)

lightcone_cc_test(
    name = "replica_resign_test",
    size = "small",
    srcs = ["replica_resign_test.c"],
    deps = [
        ":replica_cluster",
        "//dataplane/base",
        "//dataplane/replica",
    ],
)

lightcone_cc_test(
    name = "replica_share_test",
    size = "small",
    srcs = ["replica_share_test.c"],
    deps = [
        ":replica_cluster",
        "//dataplane/base",
        "//dataplane/replica",
    ],
)

lightcone_cc_library(
    name = "replica_world",
    testonly = True,
    srcs = [
        "replica_world.c",
        "replica_world_machine.c",
    ],
    hdrs = ["replica_world.h"],
    deps = [
        "//dataplane/base",
        "//dataplane/replica",
        "//deploy/bazel/sys:cmocka",
    ],
)

lightcone_cc_test(
    name = "replica_snapshot_test",
    size = "medium",
    srcs = ["replica_snapshot_test.c"],
    deps = [
        ":replica_world",
        "//dataplane/base",
        "//dataplane/replica",
    ],
)

lightcone_cc_test(
    name = "replica_state_test",
    size = "small",
    srcs = ["replica_state_test.c"],
    deps = [
        ":replica_world",
        "//dataplane/base",
        "//dataplane/obs",
        "//dataplane/replica",
    ],
)

lightcone_cc_test(
    name = "replica_digest_test",
    size = "small",
    srcs = ["replica_digest_test.c"],
    deps = [
        ":replica_world",
        "//dataplane/base",
        "//dataplane/replica",
    ],
)

lightcone_cc_test(
    name = "replica_random_test",
    size = "medium",
    srcs = ["replica_random_test.c"],
    deps = [
        ":replica_world",
        "//dataplane/base",
        "//dataplane/replica",
    ],
)

lightcone_cc_test(
    name = "replica_room_test",
    size = "small",
    srcs = ["replica_room_test.c"],
    deps = [
        ":replica_cluster",
        "//dataplane/base",
        "//dataplane/replica",
    ],
)

lightcone_cc_test(
    name = "replica_link_test",
    srcs = ["replica_link_test.c"],
    deps = [
        ":replica_cluster",
        "//dataplane/replica",
    ],
)

lightcone_cc_test(
    name = "replica_stage_test",
    srcs = ["replica_stage_test.c"],
    deps = [
        ":replica_world",
        "//dataplane/base",
        "//dataplane/replica",
    ],
)

lightcone_cc_test(
    name = "replica_snapshot_pace_test",
    size = "small",
    srcs = ["replica_snapshot_pace_test.c"],
    deps = ["//dataplane/replica"],
)

lightcone_cc_test(
    name = "replica_window_test",
    size = "small",
    srcs = ["replica_window_test.c"],
    deps = [
        ":replica_world",
        "//dataplane/base",
        "//dataplane/replica",
    ],
)

lightcone_cc_test(
    name = "replica_events_test",
    srcs = ["replica_events_test.c"],
    deps = [
        ":replica_cluster",
        "//dataplane/base",
        "//dataplane/obs",
        "//dataplane/raft",
        "//dataplane/replica",
    ],
)

lightcone_cc_test(
    name = "replica_throttle_test",
    srcs = ["replica_throttle_test.c"],
    deps = ["//dataplane/replica"],
)

lightcone_cc_test(
    name = "replica_lag_test",
    srcs = ["replica_lag_test.c"],
    deps = [
        "//dataplane/base",
        "//dataplane/replica",
    ],
)

lightcone_cc_test(
    name = "replica_debt_test",
    srcs = ["replica_debt_test.c"],
    deps = [
        ":replica_cluster",
        "//dataplane/base",
        "//dataplane/replica",
    ],
)

lightcone_cc_test(
    name = "replica_blame_test",
    size = "small",
    srcs = ["replica_blame_test.c"],
    deps = [
        ":replica_cluster",
        "//dataplane/replica",
    ],
)

lightcone_cc_test(
    name = "replica_trim_test",
    srcs = ["replica_trim_test.c"],
    deps = [":replica_world"],
)

lightcone_cc_test(
    name = "replica_walk_test",
    size = "small",
    srcs = ["replica_walk_test.c"],
    deps = ["//dataplane/replica"],
)
