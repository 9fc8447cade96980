# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

lightcone_cc_test(
    name = "watch_test",
    srcs = [
        "watch_fixture.h",
        "watch_test.c",
    ],
    deps = [
        "//tests/unit/txn/router:router_world",
        "//txn/apply",
        "//txn/watch",
    ],
)

lightcone_cc_test(
    name = "watch_latency_test",
    srcs = [
        "watch_fixture.h",
        "watch_latency_test.c",
    ],
    deps = [
        "//tests/unit/txn/router:router_world",
        "//txn/watch",
    ],
)

lightcone_cc_test(
    name = "watch_catch_up_test",
    srcs = [
        "watch_catch_up_test.c",
        "watch_fixture.h",
    ],
    deps = [
        "//tests/lib:fake_jobs",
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
