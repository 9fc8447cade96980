# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "homes",
    srcs = glob(["*.c"]) + ["backup_homes_internal.h"],
    hdrs = ["backup_homes.h"],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/backup/format",
        "//api/cli/backup/live",
        "//api/cli/backup/staging",
        "//api/cli/base",
        "//api/cli/bulk",
        "//api/cli/session",
        "//dataplane/base",
        "//dataplane/shard",
        "//txn/command",
        "//txn/crdt",
    ],
)
