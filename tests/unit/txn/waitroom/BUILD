# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

lightcone_cc_test(
    name = "waitroom_test",
    size = "small",
    srcs = ["waitroom_test.c"],
    deps = [
        "//dataplane/base",
        "//txn/command",
        "//txn/lock",
        "//txn/waitroom",
    ],
)
