# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

lightcone_cc_test(
    name = "lock_wait_test",
    srcs = ["lock_wait_test.c"],
    deps = ["//api/stream:lock_wait"],
)

lightcone_cc_test(
    name = "lock_line_test",
    srcs = ["lock_line_test.c"],
    deps = ["//api/stream:lock_line"],
)
