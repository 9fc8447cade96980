# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "create",
    srcs = glob(["*.c"]),
    hdrs = ["backup_create.h"],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/backup/format",
        "//api/cli/backup/live",
        "//api/cli/base",
        "//api/cli/session",
        "//dataplane/base",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//txn/command",
    ],
)
