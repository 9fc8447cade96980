# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

package(default_visibility = ["//tests/mutants:__pkg__"])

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
