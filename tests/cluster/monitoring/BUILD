# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:suite.bzl", "cluster_suite")

cluster_suite(
    extra_data = {
        "report_test": ["//tests/upgrade:clock_shim.so"],
    },
    slow = {
        "cluster_status_test": [
            "VerdictTest.test_a_broken_link_is_bypassed_and_stays_visible",
            "VerdictTest.test_a_certificate_expires",
            "VerdictTest.test_a_lock_is_stuck",
            "VerdictTest.test_wait_healthy_does_not_wait_for_more_nodes",
            "VerdictTest.test_wait_healthy_waits_for_an_under_replicated_shard",
            "VerdictTest.test_wait_healthy_waits_until_a_removed_voter_is_replaced",
            "VerdictTest.test_a_replica_falls_behind",
            "VerdictTest.test_a_wrong_clock_and_cluster_time_that_is_ahead",
            "VerdictTest.test_a_wrong_clock_hides_no_slow_disk",
            "VerdictTest.test_an_election_that_does_not_end_is_an_outage",
        ],
        "debug_bundle_test": [
            "OutageTest",
            "PrivacyTest",
        ],
        "metrics_test": ["ScaleTest"],
        "node_log_test": ["FaultTest"],
        "probes_test": ["ReadyTest.test_a_rolling_restart_by_readyz_alone_fails_no_call"],
        "report_test": [
            "CalmTest",
            "FaultTest",
            "OverlapTest",
            "RegionsTest",
        ],
    },
    tags = {
        "report_test": ["cpu:3"],  # a starved node is a fault too
    },
)
