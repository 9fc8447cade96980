# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

lightcone_cc_test(
    name = "watch_test",
    srcs = ["watch_test.c"],
    deps = [
        "//tests/unit/txn/router:router_world",
        "//txn/apply",
        "//txn/watch",
    ],
)

lightcone_cc_test(
    name = "watch_batch_test",
    srcs = ["watch_batch_test.c"],
    deps = ["//txn/watch:watch_batch"],
)
