# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "seglog",
    srcs = [
        "seglog.c",
        "seglog_batch.c",
        "seglog_convert.c",
        "seglog_cursor.c",
        "seglog_index.c",
        "seglog_index.h",
        "seglog_internal.h",
        "seglog_invariants.c",
        "seglog_manifest.c",
        "seglog_purge.c",
        "seglog_reclaim.c",
        "seglog_recover.c",
        "seglog_repair.c",
        "seglog_sector.c",
        "seglog_spare.c",
        "seglog_write.c",
    ],
    hdrs = [
        "seglog.h",
        "seglog_dir.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//storage/engine",
    ],
)

lightcone_cc_library(
    name = "seglog_posix",
    srcs = ["seglog_posix.c"],
    hdrs = ["seglog_posix.h"],
    visibility = ["//visibility:public"],
    deps = [
        ":seglog",
        "//dataplane/base",
        "//storage/engine:ballast",
    ],
)
