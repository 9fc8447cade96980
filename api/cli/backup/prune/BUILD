# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "prune",
    srcs = glob(["*.c"]) + ["backup_deleted.h"],
    hdrs = ["backup_prune.h"],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/backup/create",
        "//api/cli/backup/format",
        "//api/cli/backup/live",
        "//api/cli/base",
        "//controlplane/catalog",
        "//dataplane/base",
        "//dataplane/hlc",
        "//dataplane/shard",
    ],
)
