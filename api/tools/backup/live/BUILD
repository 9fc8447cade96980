# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "live",
    srcs = glob(["*.c"]),
    hdrs = ["backup_live.h"],
    visibility = ["//api/tools:users"],
    deps = [
        "//api/client",
        "//api/proto:job",
        "//api/toolkit/base",
        "//api/toolkit/follow",
        "//api/toolkit/session",
        "//api/tools/backup/format",
        "//dataplane/base",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//txn/command",
        "//txn/crdt",
    ],
)
