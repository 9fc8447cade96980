# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_binary")
load("//tests/harness:defs.bzl", "cluster_test")

package(default_visibility = ["//visibility:public"])

# What library_test.py runs against a cluster.
lightcone_cc_binary(
    name = "bank",
    srcs = ["bank.c"],
    deps = [
        "//api/client",
        "//dataplane/base",
        "//deploy/bazel/sys:pthread",
    ],
)

# The C counterpart of tests/clients/libraries/library_jobs.py.
lightcone_cc_binary(
    name = "jobs",
    srcs = ["jobs.c"],
    deps = [
        "//api/client",
        "//dataplane/base",
    ],
)

cluster_test(
    name = "data_test",
)

cluster_test(
    name = "txn_test",
)

cluster_test(
    name = "transact_test",
)

cluster_test(
    name = "library_test",
    data = [":bank"],
    slow = ["LibraryTest.test_a_bank_of_threads_while_nodes_are_killed_and_paused"],
)

cluster_test(
    name = "node_client_test",
    src = "node_client.sh",
    data = [
        "node_client.js",
        "package.json",
        "package-lock.json",
        "with_cluster.py",
    ],
)
