# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "snapshot",
    srcs = glob([
        "*.c",
        "*_internal.h",
    ]),
    hdrs = [
        "snapshot.h",
        "snapshot_compress.h",
        "snapshot_progress.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/port",
        "//deploy/bazel/sys:zstd",
        "//storage/engine",
        "//storage/mvcc",
    ],
)
