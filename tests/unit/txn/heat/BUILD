# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

lightcone_cc_test(
    name = "heat_test",
    srcs = ["heat_test.c"],
    deps = [
        "//dataplane/base",
        "//txn/command",
        "//txn/heat",
    ],
)

lightcone_cc_test(
    name = "heat_load_test",
    srcs = ["heat_load_test.c"],
    deps = [
        "//dataplane/base",
        "//txn/command",
        "//txn/heat",
    ],
)
