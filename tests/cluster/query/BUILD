# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:suite.bzl", "cluster_suite")

cluster_suite(
    data = ["query_case.py"],
    extra_data = {"command_test": ["//:docs/how-to/query.md"]},
    full = ["differential_test"],
    slow = {"command_test": ["LimitsTest", "SnapshotTest"]},
)
