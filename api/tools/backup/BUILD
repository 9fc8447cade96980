# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "backup",
    srcs = glob(["*.c"]),
    visibility = ["//api/tools:users"],
    deps = [
        "//api/toolkit/base",
        "//api/toolkit/session",
        "//api/tools/backup/create",
        "//api/tools/backup/follow",
        "//api/tools/backup/format",
        "//api/tools/backup/live",
        "//api/tools/backup/prune",
        "//api/tools/backup/restore",
        "//api/tools/backup/staging",
        "//dataplane/base",
        "//dataplane/hlc",
        "//dataplane/shard",
    ],
)
