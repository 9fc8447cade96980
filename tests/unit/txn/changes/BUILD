# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

lightcone_cc_test(
    name = "changes_set_test",
    srcs = ["changes_set_test.c"],
    deps = [
        "//dataplane/base",
        "//txn/changes",
    ],
)
