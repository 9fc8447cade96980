# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:suite.bzl", "cluster_suite")

filegroup(
    name = "support",
    srcs = glob(
        ["*.py"],
        exclude = ["*_test.py"],
    ) + [
        "fetch_kubernetes",
        "//tests/bench:fetch_etcd",
        "//tests/bench:private_apt.bash",
        "//api/etcd/core:etcd.proto",
    ],
    visibility = ["//tests:__subpackages__"],
)

cluster_suite(
    data = [":support"],
    extra_data = {
        "migration_test": ["//:docs/how-to/migrate-from-etcd.md"],
        "old_streams_test": ["//tests/upgrade:clock_shim.so"],
        "sso_test": ["access_test.py"],
    },
    full = [
        "differential_test",
        "import_test",
        "kubernetes_test",
        "migration_test",
        "no_space_test",
        "patroni_test",
        "rate_test",
        "restored_test",
        "sso_test",
    ],
    slow = {
        "access_test": ["LostAuditTest"],
        "compaction_test": ["HistoryTest"],
        "json_test": [
            "JsonTest.test_a_silent_connection_is_closed_but_a_quiet_watch_is_not",
            "RealEtcdTest",
        ],
        "lease_test": [
            "KeeperTest",
            "ReferenceTest",
        ],
        "revocation_test": [
            "BackupTest",
            "FaultTest",
        ],
        "server_test": [
            "NodeTest.test_a_node_with_a_wrong_clock_is_unhealthy",
            "NodeTest.test_an_unsafe_recovery_ends_watches_and_repairs_leases",
            "NodeTest.test_members_quorum_loss_and_shutdown",
            "RequestTest.test_a_large_delete_has_one_revision_or_is_refused",
        ],
        "watch_test": [
            "WatchTest.test_a_watch_ends_as_compacted_when_its_data_is_replaced",
            "WatchTest.test_etcd_meets_the_same_expectations",
            "WatchTest.test_no_event_is_lost_through_kills_splits_and_merges",
        ],
    },
)
