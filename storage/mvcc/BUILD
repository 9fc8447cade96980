# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "mvcc",
    srcs = [
        "mvcc_above.c",
        "mvcc_encode.c",
        "mvcc_gc.c",
        "mvcc_internal.h",
        "mvcc_invariants.c",
        "mvcc_leave.c",
        "mvcc_read.c",
        "mvcc_scan.c",
        "mvcc_skip.c",
        "mvcc_skip_internal.h",
    ],
    hdrs = [
        "mvcc.h",
        "mvcc_gc.h",
        "mvcc_skip.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//storage/engine",
        "//storage/spans",
    ],
)
