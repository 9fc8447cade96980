load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

package(default_visibility = ["//visibility:public"])

# One node without I/O: what the process and the simulator both run.
lightcone_cc_library(
    name = "node_core",
    srcs = [
        "node_backlog.c",
        "node_clock.c",
        "node_core.c",
        "node_core_internal.h",
        "node_disk.c",
        "node_erase.c",
        "node_gossip.c",
        "node_group.c",
        "node_health.c",
        "node_members.c",
        "node_operations.c",
        "node_ready.c",
        "node_rebuild.c",
        "node_rebuild_plan.c",
        "node_recover.c",
        "node_register.c",
        "node_replicas.c",
        "node_retain.c",
        "node_seal.c",
        "node_skew.c",
        "node_split.c",
        "node_status.c",
        "node_streams.c",
        "node_survey.c",
        "node_version.c",
    ],
    hdrs = [
        "node_backlog.h",
        "node_clock.h",
        "node_core.h",
        "node_health.h",
        "node_operations.h",
        "node_ready.h",
        "node_rebuild.h",
        "node_recover.h",
        "node_skew.h",
        "node_split.h",
        "node_survey.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        ":node_watchdog",
        "//controlplane/catalog",
        "//controlplane/operations",
        "//dataplane/base",
        "//dataplane/hlc",
        "//dataplane/obs",
        "//dataplane/replica",
        "//dataplane/shard",
        "//dataplane/support",
        "//storage/engine",
        "//storage/mvcc",
        "//storage/raftlog",
        "//txn/apply",
        "//txn/changes",
        "//txn/command",
        "//txn/dispatch",
        "//txn/gateway",
        "//txn/heat",
        "//txn/outbox",
        "//txn/router",
        "//txn/subscription",
        "//txn/trace",
        "//txn/watch",
    ],
)

# Judges the disk by the time its syncs take.
lightcone_cc_library(
    name = "node_watchdog",
    srcs = ["node_watchdog.c"],
    hdrs = ["node_watchdog.h"],
    visibility = ["//visibility:public"],
    deps = ["//dataplane/base"],
)

# Judges how much room is left on the disks.
lightcone_cc_library(
    name = "node_room",
    srcs = ["node_room.c"],
    hdrs = ["node_room.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/replica",
        "//dataplane/shard",
    ],
)

# Judges whether others can reach what a node announces.
lightcone_cc_library(
    name = "node_address",
    srcs = ["node_address.c"],
    hdrs = ["node_address.h"],
    visibility = ["//visibility:public"],
    deps = ["//dataplane/transport"],
)

# Judges whose data directory is an old copy.
lightcone_cc_library(
    name = "node_origin",
    srcs = ["node_origin.c"],
    hdrs = ["node_origin.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/hlc",
        "//dataplane/shard",
    ],
)

# The file of the clock's mark.
lightcone_cc_library(
    name = "node_mark",
    srcs = ["node_mark.c"],
    hdrs = ["node_mark.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/hlc",
    ],
)

lightcone_cc_library(
    name = "join",
    srcs = ["join.c"],
    hdrs = ["join.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//controlplane/catalog",
        "//dataplane/base",
        "//dataplane/codec",
    ],
)

lightcone_cc_library(
    name = "node",
    srcs = [
        "node.c",
        "node_bootstrap.c",
        "node_flush.c",
        "node_found.c",
        "node_internal.h",
        "node_metrics.c",
        "node_peers.c",
        "node_roster.c",
        "node_reads.c",
        "node_rebuild_store.c",
        "node_sweep.c",
        "node_verdict.c",
    ],
    hdrs = [
        "node.h",
        "node_metrics.h",
        "node_verdict.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        ":identity",
        ":join",
        ":node_address",
        ":node_core",
        ":node_mark",
        ":node_origin",
        ":node_room",
        "//controlplane/catalog",
        "//dataplane/base",
        "//dataplane/loop",
        "//dataplane/obs",
        "//dataplane/tls",
        "//dataplane/transport",
        "//storage/engine",
        "//storage/engine:rocksdb_engine",
        "//storage/raftlog",
    ],
)

# The settings of a node from YAML.
lightcone_cc_library(
    name = "config",
    srcs = [
        "config.c",
        "config_internal.h",
        "config_schema.c",
    ],
    hdrs = ["config.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/obs",
        "//deploy/bazel/sys:yaml",
    ],
)

# The data directory: lock and identity.
lightcone_cc_library(
    name = "identity",
    srcs = ["identity.c"],
    hdrs = ["identity.h"],
    visibility = ["//visibility:public"],
    deps = [
        ":join",
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/shard",
    ],
)

exports_files(
    ["config_schema.c"],
    visibility = ["//tests:__subpackages__"],
)
