# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:suite.bzl", "cluster_suite")

exports_files(
    ["browser.py"],
    visibility = ["//tests:__subpackages__"],
)

cluster_suite(
    data = ["console.py"],
    extra_data = {
        "page_test": ["browser.py"],
        "server_test": ["//api/tools/diagnose/console:page_files"],
    },
    full = ["page_test"],
    shards = {
        "page_test": 4,
    },
    slow = {
        "server_test": ["SignOnTest"],
    },
)
