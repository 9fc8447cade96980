# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_binary")
load("//tests/harness:defs.bzl", "script_test")

lightcone_cc_binary(
    name = "workload",
    testonly = True,
    srcs = ["workload.c"],
    deps = [
        "//dataplane/base",
        "//dataplane/obs",
        "//tests/sim:fleet",
    ],
)

script_test(
    name = "instructions_test",
    src = "instructions_test.py",
    data = [
        "callgrind.py",
        ":workload",
    ],
    tags = ["full"],
)
