# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

package(default_visibility = ["//tests/mutants:__pkg__"])

lightcone_cc_test(
    name = "distance_test",
    srcs = ["distance_test.c"],
    deps = ["//dataplane/support"],
)

lightcone_cc_test(
    name = "support_test",
    srcs = ["support_test.c"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/support",
    ],
)

lightcone_cc_test(
    name = "support_duration_test",
    srcs = ["support_duration_test.c"],
    deps = [
        "//dataplane/support",
    ],
)
