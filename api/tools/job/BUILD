# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "job",
    srcs = glob(["*.c"]),
    hdrs = ["job.h"],
    visibility = ["//api/tools:users"],
    deps = [
        "//api/client",
        "//api/proto:errors",
        "//api/proto:job",
        "//api/proto:lightcone",
        "//api/toolkit/base",
        "//api/toolkit/follow",
        "//api/toolkit/session",
        "//api/tools/backup/prune",
        "//api/tools/send/feed",
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/shard",
        "//deploy/bazel/sys:pthread",
    ],
)
