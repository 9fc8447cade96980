# SPDX-License-Identifier: Apache-2.0
load(":defs.bzl", "cluster_test", "script_test")

package(default_visibility = ["//tests:__subpackages__"])

exports_files([
    "ports.py",
    "run",
])

filegroup(
    name = "launcher",
    srcs = [
        "cases.py",
        "run",
        "supervisor.py",
    ],
)

filegroup(
    name = "harness",
    srcs = glob(
        ["*.py"],
        exclude = ["*_test.py"],
    ) + [
        "slow_disk.c",
        "//:clients",
        "//:examples",
        "//api/cli:lightcone",
        "//api/daemon:lightconed",
        "//api/proto:schemas",
    ],
)

script_test(
    name = "run_test",
    src = "run_test.py",
    data = [
        "fixture_cache.py",
        "ports.py",
    ],
)

script_test(
    name = "machine_test",
    src = "machine_test.py",
    data = [
        "procfs.py",
        "stalls.py",
    ],
)

cluster_test(name = "dead_node_test")

cluster_test(name = "slow_disk_test")

# The tests of real nodes that deploy/test runs under the sanitizers.
test_suite(
    name = "sanitized_clusters",
    tags = ["manual"],
    tests = [
        "//tests/clients:data_test",
        "//tests/clients:txn_test",
        "//tests/cluster/data:batch_nested_test",
        "//tests/cluster/data:mixed_load_test",
        "//tests/cluster/etcd:etcdctl_test",
        "//tests/cluster/etcd:json_test",
    ],
)
