# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "snapshot",
    srcs = [
        "snapshot_export.c",
        "snapshot_ingest.c",
        "snapshot_internal.h",
        "snapshot_stage.c",
        "snapshot_stock.c",
    ],
    hdrs = ["snapshot.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/port",
        "//storage/engine",
        "//storage/mvcc",
    ],
)
