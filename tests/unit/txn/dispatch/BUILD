# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

package(default_visibility = ["//tests/mutants:__pkg__"])

lightcone_cc_test(
    name = "dispatch_test",
    srcs = ["dispatch_test.c"],
    deps = [
        "//tests/lib:fake_jobs",
        "//tests/lib:receiver",
        "//tests/unit/txn/router:router_world",
        "//txn/dispatch",
        "//txn/subscription",
    ],
)

lightcone_cc_test(
    name = "dispatch_memory_test",
    srcs = ["dispatch_memory_test.c"],
    deps = [
        "//tests/unit/txn/router:router_world",
        "//txn/subscription",
    ],
)

lightcone_cc_test(
    name = "dispatch_stall_test",
    srcs = ["dispatch_stall_test.c"],
    deps = [
        "//tests/unit/txn/router:router_world",
        "//txn/dispatch",
        "//txn/subscription",
    ],
)
