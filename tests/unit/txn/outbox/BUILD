# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

lightcone_cc_test(
    name = "outbox_index_test",
    srcs = ["outbox_index_test.c"],
    deps = [
        "//storage/engine:miss_cache",
        "//tests/lib:fake_jobs",
        "//tests/sim/disk",
        "//txn/outbox",
    ],
)
