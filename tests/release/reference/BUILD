# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:defs.bzl", "script_test")

script_test(
    name = "reference_test",
    src = "reference_test.py",
    data = [
        "//:reference",
        "//deploy/reference",
        "//tests/lint:page_checks",
    ],
)

script_test(
    name = "frontiers_test",
    src = "frontiers_test.py",
    data = [
        "//:docs/internals/frontiers.md",
        "//tests/data/raft:scripts",
    ],
)
