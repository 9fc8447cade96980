# SPDX-License-Identifier: Apache-2.0
load("@lightcone_rules//:defs.bzl", "cc_binary")
load("//deploy/bazel:defs.bzl", "COPTS")
load("//tests/harness:defs.bzl", "cluster_test", "script_test")

filegroup(
    name = "fixtures",
    srcs = glob(
        ["*"],
        exclude = [
            "*_test.py",
            "BUILD",
            "README.md",
        ],
    ) + ["//tests/upgrade:clock_shim.c"],
    visibility = ["//tests:__subpackages__"],
)

# Tests of the checkers and workloads themselves.
[script_test(
    name = file[:-len(".py")],
    src = file,
    data = [
        ":fixtures",
        "//tests/data/histories",
        "//tests/sim:list_append",
    ],
) for file in glob(
    ["*_test.py"],
    exclude = [
        "active_active_test.py",
        "all_workload_test.py",
        "idle_connections_test.py",
        "power_cut_test.py",
        "slow_syncs_test.py",
        "soak_cloud_test.py",
    ],
)]

cluster_test(
    name = "active_active_test",
    data = [":fixtures"],
    tags = ["full"],
)

cluster_test(
    name = "all_workload_test",
    data = [":fixtures"],
)

cluster_test(
    name = "power_cut_test",
    data = [":fixtures"],
)

cluster_test(
    name = "slow_syncs_test",
    data = [":fixtures"],
    tags = ["full"],
)

cluster_test(
    name = "soak_cloud_test",
    data = [
        ":fixtures",
        "//tests/cluster/etcd:support",
    ],
    tags = [
        "cpu:3",
        "full",
    ],
)

cluster_test(
    name = "idle_connections_test",
    tags = [
        "full",
        "qualify",
    ],
)

# These nemeses need no root.
cluster_test(
    name = "smoke_test",
    src = "run",
    args = [
        "--all",
        "--nemesis=partition-halves,clock",
        "--seed=1",
    ],
    data = [":fixtures"],
)

cluster_test(
    name = "all_features_test",
    src = "run",
    args = [
        "--all",
        "--nemesis=kill-one,pause",
    ],
    data = [":fixtures"],
)

cluster_test(
    name = "all_features_nemeses_test",
    src = "run",
    args = ["--all"],
    data = [":fixtures"],
    tags = ["full"],
)

cluster_test(
    name = "all_features_distance_test",
    src = "run",
    args = [
        "--all",
        "--distance",
        "--nemesis=kill-one,partition,clock",
    ],
    data = [":fixtures"],
    tags = ["full"],
)

cluster_test(
    name = "bank_under_kills_test",
    src = "run",
    args = [
        "--txn",
        "--workload=bank",
        "--nemesis=kill-one",
        "--seconds=6",
    ],
    data = [":fixtures"],
)

cluster_test(
    name = "nemeses_test",
    src = "run",
    data = [":fixtures"],
    shard_count = 5,
    tags = ["full"],
)

cluster_test(
    name = "transactions_test",
    src = "run",
    args = ["--sample"],
    data = [":fixtures"],
    tags = ["full"],
)

cluster_test(
    name = "elastic_test",
    src = "elastic",
    args = ["--megabytes=32"],
    data = [":fixtures"],
    tags = [
        "cpu:3",
        "full",
    ],
)

cluster_test(
    name = "elastic_distance_test",
    src = "elastic",
    args = [
        "--megabytes=32",
        "--distance",
    ],
    data = [":fixtures"],
    tags = [
        "cpu:3",
        "full",
    ],
)

cluster_test(
    name = "load_moves_test",
    src = "load_moves",
    data = [":fixtures"],
    tags = ["full"],
)

cluster_test(
    name = "sessions_test",
    src = "sessions",
    args = ["--short"],
    data = [":fixtures"],
    tags = [
        "cpu:3",
        "full",
    ],
)

# Preloaded into nodes; the tests build it with cc, too, so that they need no path of Bazel's.
[cc_binary(
    name = source[:-len(".c")] + ".so",
    testonly = True,
    srcs = [source],
    # Its functions have the prototypes of the C library's headers.
    copts = COPTS + ["-fPIC"],
    linkopts = ["-ldl"],
    linkshared = True,
) for source in [
    "power_shim.c",
    "sync_shim.c",
]]
