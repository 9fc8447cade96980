# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "create",
    srcs = glob(["*.c"]) + ["backup_pairs.h"],
    hdrs = ["backup_create.h"],
    visibility = ["//api/tools:users"],
    deps = [
        "//api/client",
        "//api/toolkit/base",
        "//api/toolkit/session",
        "//api/tools/backup/format",
        "//api/tools/backup/live",
        "//dataplane/base",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//txn/command",
    ],
)
