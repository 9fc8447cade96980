# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "restore",
    srcs = glob(["*.c"]) + ["backup_restore_internal.h"],
    hdrs = ["backup_restore.h"],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/backup/format",
        "//api/cli/backup/homes",
        "//api/cli/backup/live",
        "//api/cli/backup/staging",
        "//api/cli/base",
        "//api/cli/bulk",
        "//api/cli/formats",
        "//api/cli/session",
        "//api/client",
        "//dataplane/base",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//txn/command",
    ],
)
