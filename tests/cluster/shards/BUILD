# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:suite.bzl", "cluster_suite")

cluster_suite(
    full = [
        "catch_up_test",
        "hot_shards_test",
        "leader_hints_test",
        "merge_faults_test",
        "merge_operations_test",
    ],
    slow = {
        "merge_test": [
            "AutomaticTest",
            "RetentionTest",
            "StreamTest",
            "TransactionTest",
        ],
        "shard_merge_command_test": ["ShardMergeCommandTest.test_a_blocked_merge_is_shown_and_canceled"],
        "snapshot_size_test": [
            "SnapshotSizeTest.test_highly_compressible_values",
            "SnapshotSizeTest.test_incompressible_values",
        ],
        "split_test": ["SplitTest.test_kills_and_moves_lose_nothing"],
    },
)
