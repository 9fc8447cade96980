# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "follow",
    srcs = glob(["*.c"]) + ["backup_follow_internal.h"],
    hdrs = ["backup_followers.h"],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/backup/create",
        "//api/cli/backup/format",
        "//api/cli/backup/live",
        "//api/cli/backup/prune",
        "//api/cli/backup/staging",
        "//api/cli/backup/store",
        "//api/cli/base",
        "//api/cli/session",
        "//api/client",
        "//api/proto:job",
        "//dataplane/base",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//deploy/bazel/sys:pthread",
    ],
)
