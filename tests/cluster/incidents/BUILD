# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:suite.bzl", "cluster_suite")

filegroup(
    name = "fixtures",
    srcs = glob(
        ["*"],
        exclude = [
            "*_test.py",
            "BUILD",
            "README.md",
        ],
    ),
    visibility = ["//tests:__subpackages__"],
)

cluster_suite(
    data = [
        ":fixtures",
        "//:docs/reference/partitions.md",
        "//:docs/how-to/troubleshooting.md",
    ],
    extra_data = {
        "recovery_guides_test": ["//:docs/how-to/%s.md" % page for page in [
            "active-active-operations",
            "backup",
            "disaster-recovery",
            "import-export",
            "jobs",
            "keyspaces",
            "ledger",
            "lost-cluster",
            "replace-keyspace",
            "restore",
            "restore-active-active",
            "restore-tenant",
        ]],
    },
    full = [
        "partition_test",
        "recovery_guides_test",
        "runbooks_test",
    ],
    shards = {
        "recovery_guides_test": 3,
        "runbooks_test": 3,
    },
)
