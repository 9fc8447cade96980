# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "changes",
    srcs = [
        "changes.c",
        "changes_cache.c",
        "changes_index.c",
        "changes_internal.h",
        "changes_reader.c",
        "changes_set.c",
        "changes_zones.c",
    ],
    hdrs = [
        "changes.h",
        "changes_index.h",
        "changes_set.h",
        "changes_zones.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/hlc",
        "//dataplane/replica",
        "//storage/engine",
        "//storage/mvcc",
        "//txn/apply",
        "//txn/command",
    ],
)
