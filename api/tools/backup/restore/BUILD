# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "restore",
    srcs = glob(["*.c"]) + ["backup_restore_internal.h"],
    hdrs = ["backup_restore.h"],
    visibility = ["//api/tools:users"],
    deps = [
        "//api/client",
        "//api/toolkit/base",
        "//api/toolkit/bulk",
        "//api/toolkit/formats",
        "//api/toolkit/session",
        "//api/tools/backup/format",
        "//api/tools/backup/homes",
        "//api/tools/backup/live",
        "//api/tools/backup/staging",
        "//dataplane/base",
        "//dataplane/codec:tuple",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//txn/command",
    ],
)
