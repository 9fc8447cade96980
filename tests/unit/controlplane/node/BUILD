# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

package(default_visibility = ["//tests/mutants:__pkg__"])

lightcone_cc_test(
    name = "node_load_test",
    srcs = ["node_load_test.c"],
    deps = [
        "//controlplane/catalog",
        "//controlplane/node:node_core",
        "//controlplane/operations",
        "//dataplane/base",
        "//tests/sim:fleet",
        "//txn/heat",
    ],
)

lightcone_cc_test(
    name = "node_watchdog_test",
    srcs = ["node_watchdog_test.c"],
    deps = [
        "//controlplane/node:node_watchdog",
        "//dataplane/base",
    ],
)

lightcone_cc_test(
    name = "node_version_test",
    srcs = ["node_version_test.c"],
    deps = [
        "//controlplane/node:node_core",
        "//controlplane/catalog",
        "//dataplane/base",
        "//dataplane/port",
        "//dataplane/shard",
        "//storage/engine",
        "//storage/raftlog",
        "//tests/sim/disk",
    ],
)

lightcone_cc_test(
    name = "node_split_test",
    srcs = ["node_split_test.c"],
    deps = [
        "//controlplane/node:node_core",
        "//controlplane/catalog",
        "//dataplane/base",
        "//dataplane/replica",
        "//tests/lib:mvcc_checks",
        "//tests/sim:fleet",
        "//tests/sim/disk",
    ],
)

lightcone_cc_test(
    name = "node_schedule_test",
    srcs = ["node_schedule_test.c"],
    deps = [
        "//controlplane/catalog",
        "//controlplane/node:node_core",
        "//dataplane/replica",
        "//storage/engine",
        "//storage/engine:write_buffer",
        "//tests/sim:fleet",
        "//tests/sim/disk",
        "//txn/apply",
        "//txn/command",
    ],
)

lightcone_cc_test(
    name = "node_quota_test",
    srcs = ["node_quota_test.c"],
    deps = [
        "//controlplane/catalog",
        "//controlplane/node:node_core",
        "//tests/sim:fleet",
    ],
)

lightcone_cc_test(
    name = "node_migration_test",
    srcs = ["node_migration_test.c"],
    deps = [
        "//controlplane/node:node_core",
        "//tests/sim:fleet",
        "//tests/sim/disk",
    ],
)
