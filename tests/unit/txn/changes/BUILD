# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

lightcone_cc_test(
    name = "changes_set_test",
    srcs = ["changes_set_test.c"],
    deps = [
        "//dataplane/base",
        "//txn/changes",
    ],
)

lightcone_cc_test(
    name = "changes_index_test",
    srcs = ["changes_index_test.c"],
    deps = [
        "//dataplane/base",
        "//storage/mvcc",
        "//tests/sim/disk",
        "//txn/changes",
    ],
)
