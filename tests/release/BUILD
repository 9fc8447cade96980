# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:defs.bzl", "waiting_test")

waiting_test(
    name = "toolchain_test",
    src = "toolchain_test.py",
    data = ["//deploy:toolchain_files"],
    tags = ["ci"],
)
