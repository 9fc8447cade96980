# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:suite.bzl", "cluster_suite")

cluster_suite(
    extra_data = {
        "bootstrap_test": [
            "//:docs/how-to/backup.md",
            "//:docs/how-to/deploy.md",
            "//:docs/how-to/placement.md",
            "//:docs/how-to/troubleshooting.md",
        ],
        "erasure_test": ["//:docs/how-to/erase-personal-data.md"],
        "load_balancers_test": ["//:docs/how-to/deploy.md"],
        "machines_test": ["//deploy:units"],
    },
    full = [
        "erasure_test",
        "load_balancers_test",
        "machines_test",
        "quota_test",
        "stale_catalog_test",
    ],
    slow = {
        "admin_faults_test": ["FaultTest"],
        "bootstrap_test": ["PauseTest"],
        "delete_test": ["DeleteTest.test_space_returns_on_every_node_and_no_neighbour_notices"],
        "keyspace_modes_test": [
            "ClusterTest",
            "ConversionTest",
            "InterruptionTest",
        ],
        "keyspace_test": [
            "FaultTest",
            "FullDiskTest",
        ],
        "operations_test": ["OperationsTest.test_every_founder_is_lost_for_good_in_turn"],
    },
)
