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

cluster_test(
    name = "alerts_test",
    data = [
        ":fixtures",
        "//:docs/reference/metrics.md",
        "//:docs/OPERATIONS.md",
        "//deploy:monitoring_files",
    ],
    shard_count = 3,
    tags = ["full"],
)
