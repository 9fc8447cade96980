# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

package(default_visibility = ["//tests/mutants:__pkg__"])

lightcone_cc_test(
    name = "hlc_test",
    srcs = ["hlc_test.c"],
    deps = [
        "//dataplane/base",
        "//dataplane/hlc",
        "//tests/unit/dataplane/base:death",
    ],
)

lightcone_cc_test(
    name = "hlc_skew_test",
    srcs = ["hlc_skew_test.c"],
    deps = [
        "//dataplane/base",
        "//dataplane/hlc",
    ],
)
