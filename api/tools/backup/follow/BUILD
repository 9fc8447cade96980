# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "follow",
    srcs = glob(["*.c"]) + ["backup_follow_internal.h"],
    hdrs = ["backup_followers.h"],
    visibility = ["//api/tools:users"],
    deps = [
        "//api/client",
        "//api/proto:job",
        "//api/toolkit/base",
        "//api/toolkit/follow",
        "//api/toolkit/session",
        "//api/toolkit/store",
        "//api/tools/backup/create",
        "//api/tools/backup/format",
        "//api/tools/backup/live",
        "//api/tools/backup/prune",
        "//api/tools/backup/staging",
        "//dataplane/base",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//deploy/bazel/sys:pthread",
    ],
)
