# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:defs.bzl", "cluster_test")

cluster_test(
    name = "server_test",
    data = [
        "console.py",
        "//api/console:page_files",
    ],
)

cluster_test(
    name = "page_test",
    data = [
        "browser.py",
        "console.py",
    ],
    shard_count = 2,
    tags = ["full"],
)

exports_files(
    ["browser.py"],
    visibility = ["//tests:__subpackages__"],
)
