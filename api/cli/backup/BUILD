# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "backup",
    srcs = glob(["*.c"]),
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/backup/create",
        "//api/cli/backup/follow",
        "//api/cli/backup/format",
        "//api/cli/backup/live",
        "//api/cli/backup/prune",
        "//api/cli/backup/restore",
        "//api/cli/backup/staging",
        "//api/cli/base",
        "//api/cli/session",
        "//dataplane/base",
        "//dataplane/hlc",
        "//dataplane/shard",
    ],
)
