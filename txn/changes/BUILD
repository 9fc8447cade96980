# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "changes",
    srcs = [
        "changes.c",
        "changes_internal.h",
        "changes_list.c",
        "changes_list.h",
        "changes_reader.c",
        "changes_walk.c",
        "changes_walk.h",
    ],
    hdrs = ["changes.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/replica",
        "//storage/engine",
        "//storage/mvcc",
        "//txn/apply",
        "//txn/command",
    ],
)
