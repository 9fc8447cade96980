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
        "//:docs/reference/metrics.md",
        "//:docs/OPERATIONS.md",
        "//deploy:monitoring_files",
    ],
    full = ["alerts_test"],
    shards = {
        "alerts_test": 3,
    },
)
