# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "prune",
    srcs = glob(["*.c"]) + ["backup_deleted.h"],
    hdrs = ["backup_prune.h"],
    visibility = ["//api/tools:users"],
    deps = [
        "//api/toolkit/base",
        "//api/tools/backup/create",
        "//api/tools/backup/format",
        "//api/tools/backup/live",
        "//controlplane/catalog",
        "//dataplane/base",
        "//dataplane/hlc",
        "//dataplane/shard",
    ],
)
