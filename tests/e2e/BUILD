# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:suite.bzl", "cluster_suite")

cluster_suite(
    full = [
        "disk_test",
        "hostile_test",
    ],
    slow = {
        "members_test": ["MembersTest.test_a_dead_node_is_replaced_and_lets_go_when_it_returns"],
    },
)
