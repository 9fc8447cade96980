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
    full = [
        "partition_test",
        "runbooks_test",
    ],
    shards = {
        "runbooks_test": 3,
    },
)
