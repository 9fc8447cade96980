# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_binary")
load("//tests/harness:suite.bzl", "cluster_suite")

lightcone_cc_binary(
    name = "partial_get",
    srcs = ["partial_get.c"],
    deps = ["//api/client"],
)

lightcone_cc_binary(
    name = "lock_waiter",
    srcs = ["lock_waiter.c"],
    deps = ["//api/client"],
)

cluster_suite(
    extra_data = {
        "lock_faults_test": ["//tests/clients/libraries:fixtures"],
        "lock_wait_test": [":lock_waiter"],
        "partial_test": [":partial_get"],
    },
    full = [
        "lock_faults_test",
        "thin_streams_test",
    ],
    slow = {
        "collection_reads_test": [
            "BackfillTest",
            "FindTest.test_a_follower_serves_a_find_without_a_quorum",
            "FindTest.test_a_strong_find_sees_acknowledged_updates_that_leave_entries_alone",
            "FindTest.test_a_transaction_finds_its_own_writes",
            "KeyspaceTest",
            "StrictFindTest",
        ],
        "collection_test": [
            "CallsTest.test_a_retry_beyond_the_retention_period_is_told_to_give_up",
            "RestoreTest",
            "ThreeNodesTest",
        ],
        "error_reasons_test": ["SlowTest"],
        "hello_test": ["StartTest.test_an_admin_change_in_doubt_must_not_be_resent"],
        "partial_test": ["FaultTest"],
    },
)
