# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

lightcone_cc_test(
    name = "lock_table_test",
    srcs = ["lock_table_test.c"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//txn/command",
        "//txn/lock",
    ],
)

lightcone_cc_test(
    name = "lock_escrow_test",
    srcs = ["lock_escrow_test.c"],
    deps = [
        "//dataplane/base",
        "//txn/lock",
    ],
)
