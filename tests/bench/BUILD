# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_binary", "lightcone_cc_library")
load("//tests/harness:defs.bzl", "cluster_test", "script_test")

package(default_visibility = ["//visibility:public"])

# The floor: a unary echo on the node's own gRPC server.
lightcone_cc_binary(
    name = "echo_server",
    srcs = ["echo_server.c"],
    deps = [
        "//api/rpc",
        "//dataplane/base",
        "//deploy/bazel/sys:pthread",
    ],
)

# The storage layer alone: group commits, point reads and scans.
lightcone_cc_binary(
    name = "storage_bench",
    srcs = ["storage_bench.c"],
    deps = [
        "//dataplane/base",
        "//storage/engine:rocksdb_engine",
        "//storage/mvcc",
        "//storage/raftlog",
    ],
)

# Unary gRPC calls, the same for all peers.
lightcone_cc_library(
    name = "calls",
    srcs = ["calls.c"],
    hdrs = ["calls.h"],
    deps = [
        ":program",
        "//api/rpc:core_init",
        "//dataplane/base",
        "//deploy/bazel/sys:grpc",
        "//deploy/bazel/sys:pthread",
    ],
)

# Clock and arguments of the programs that load.
lightcone_cc_library(
    name = "program",
    srcs = ["program.c"],
    hdrs = ["program.h"],
)

lightcone_cc_library(
    name = "random",
    srcs = ["random.c"],
    hdrs = ["random.h"],
    deps = [
        "//dataplane/base",
        "//deploy/bazel/sys:m",
    ],
)

# Closed-loop load on Lightcone, the echo server and etcd.
lightcone_cc_binary(
    name = "load",
    srcs = [
        "load.c",
        "load.h",
        "load_grpc.c",
        "load_lightcone.c",
    ],
    deps = [
        ":calls",
        ":program",
        ":random",
        "//api/client",
        "//api/proto:wire",
        "//dataplane/base",
        "//dataplane/obs",
        "//deploy/bazel/sys:pthread",
    ],
    whole_program = True,
)

# Threads that count up the same counters through liblightcone.
lightcone_cc_binary(
    name = "count_load",
    srcs = ["count_load.c"],
    visibility = ["//tests:__subpackages__"],
    deps = [
        ":program",
        ":random",
        "//api/client",
        "//dataplane/base",
        "//dataplane/obs",
        "//deploy/bazel/sys:pthread",
    ],
)

# Closed-loop load of transactions on Lightcone and etcd.
lightcone_cc_binary(
    name = "txn_load",
    srcs = [
        "txn_library.c",
        "txn_load.c",
        "txn_load.h",
        "txn_ops.c",
        "txn_wire.c",
    ],
    deps = [
        ":calls",
        ":program",
        ":random",
        "//api/client",
        "//api/proto:wire",
        "//dataplane/base",
        "//dataplane/obs",
        "//deploy/bazel/sys:pthread",
    ],
)

# Deliveries and changes, for streams.py.
lightcone_cc_binary(
    name = "stream_load",
    srcs = ["stream_load.c"],
    deps = [
        ":program",
        "//api/client",
        "//dataplane/base",
        "//dataplane/obs",
    ],
)

# Open-loop puts and gets, for cloud.py.
lightcone_cc_binary(
    name = "probe",
    srcs = ["probe.c"],
    deps = [
        ":program",
        ":random",
        "//api/client",
        "//dataplane/base",
        "//deploy/bazel/sys:m",
    ],
)

# Collection calls through liblightcone.
lightcone_cc_binary(
    name = "collection_load",
    srcs = ["collection_load.c"],
    deps = [
        ":program",
        ":random",
        "//api/client",
        "//dataplane/base",
        "//deploy/bazel/sys:pthread",
    ],
)

# Scans, YCSB and a TPC-C-like workload on Lightcone and etcd.
lightcone_cc_binary(
    name = "app_load",
    srcs = [
        "app_load.c",
        "app_load.h",
        "app_tpcc.c",
        "app_ycsb.c",
        "kv.c",
        "kv.h",
    ],
    deps = [
        ":calls",
        ":program",
        ":random",
        "//api/client",
        "//api/proto:wire",
        "//dataplane/base",
        "//dataplane/obs",
        "//deploy/bazel/sys:pthread",
    ],
)

# The programs that `compare` runs, besides the daemon and the CLI.
filegroup(
    name = "programs",
    srcs = [
        ":app_load",
        ":collection_load",
        ":count_load",
        ":echo_server",
        ":load",
        ":txn_load",
    ],
)

COMPARE = [
    "charts.py",
    "compare",
    "compare_txn.py",
    "datasets.py",
    "fetch_etcd",
    "loads.py",
    "measure.py",
    "mongodb.py",
    "peers.py",
    "private_apt.bash",
    "report.py",
    "suite.py",
    "tombstones.py",
    "tpcc.py",
    ":programs",
    "//tests/clients/conformance:go",
    "//tests/upgrade:former_files",
] + glob([
    "clients/*",
    "goals/*.py",
])

cluster_test(
    name = "compare_test",
    data = COMPARE,
    tags = [
        "cpu:3",
        "full",
        "qualify",
    ],
)

cluster_test(
    name = "goals_test",
    args = ["-OtherPartsTest"],
    data = COMPARE,
    tags = [
        "cpu:3",
        "full",
    ],
)

cluster_test(
    name = "other_goals_test",
    src = "goals_test.py",
    args = ["OtherPartsTest"],
    data = COMPARE,
    tags = [
        "cpu:3",
        "full",
        "qualify",
    ],
)

cluster_test(
    name = "cloud_test",
    data = [
        "cloud.py",
        "measure.py",
        ":probe",
    ],
    tags = [
        "cpu:3",
        "full",
    ],
)

cluster_test(
    name = "saturated_test",
    data = [
        "peers.py",
        "saturated.py",
        "slow_cluster.py",
        "slow_core.c",
        ":load",
    ],
    tags = [
        "cpu:3",
        "full",
    ],
)

script_test(
    name = "topology_model_test",
    src = "topology_model_test.py",
    data = ["topology_model.py"],
)

cluster_test(
    name = "topology_test",
    data = [
        "peers.py",
        "topology.py",
        "topology_model.py",
        "topology_systems.py",
    ],
    tags = [
        "cpu:3",
        "full",
    ],
)
