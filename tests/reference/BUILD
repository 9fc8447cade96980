# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:defs.bzl", "script_test")

script_test(
    name = "reference_test",
    src = "reference_test.py",
    data = [
        "//:reference",
        "//deploy/reference",
    ],
)
