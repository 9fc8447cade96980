# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "homes",
    srcs = glob(["*.c"]) + ["backup_homes_internal.h"],
    hdrs = ["backup_homes.h"],
    visibility = ["//api/tools:users"],
    deps = [
        "//api/toolkit/base",
        "//api/toolkit/bulk",
        "//api/toolkit/session",
        "//api/tools/backup/format",
        "//api/tools/backup/live",
        "//api/tools/backup/staging",
        "//dataplane/base",
        "//dataplane/shard",
        "//txn/collection:format",
        "//txn/command",
        "//txn/crdt",
    ],
)
