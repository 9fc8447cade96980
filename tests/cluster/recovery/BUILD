# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:suite.bzl", "cluster_suite")

cluster_suite(
    extra_data = {
        "corruption_test": ["//:docs/how-to/corruption.md"],
        "survivor_test": ["//tests/upgrade:clock_shim.so"],
    },
    full = ["corruption_test"],
    slow = {
        "disaster_test": [
            "DeletedKeyspaceTest",
            "DonorTest",
            "MissedSplitTest",
            "RemnantTest",
            "SecondDisasterTest",
            "TwoRegionsTest",
        ],
        "rebuild_test": [
            "RebuildTest.test_a_former_peer_at_the_address_of_a_new_node",
            "RebuildTest.test_the_reported_time_outlasts_the_retention_period",
            "RebuildTest.test_users_a_kill_after_the_commit_point_and_a_second_recovery",
        ],
        "survivor_test": ["SurvivorTest.test_the_export_is_the_same_after_a_kill"],
    },
)
