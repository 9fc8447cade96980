# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "live",
    srcs = glob(["*.c"]),
    hdrs = ["backup_live.h"],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/backup/format",
        "//api/cli/base",
        "//api/cli/session",
        "//api/client",
        "//api/proto:job",
        "//dataplane/base",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//txn/command",
        "//txn/crdt",
    ],
)
