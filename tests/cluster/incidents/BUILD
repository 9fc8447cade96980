# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:defs.bzl", "cluster_test")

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

DATA = [
    ":fixtures",
    "//:docs/reference/partitions.md",
    "//:docs/how-to/troubleshooting.md",
]

cluster_test(
    name = "page_test",
    data = DATA,
)

cluster_test(
    name = "partition_test",
    data = DATA,
    tags = ["full"],
)

cluster_test(
    name = "runbooks_test",
    data = DATA,
    shard_count = 3,
    tags = ["full"],
)
