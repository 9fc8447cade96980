# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "job",
    srcs = glob(["*.c"]),
    hdrs = ["job.h"],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/backup/prune",
        "//api/cli/base",
        "//api/cli/feed",
        "//api/cli/session",
        "//api/client",
        "//api/proto:errors",
        "//api/proto:job",
        "//api/proto:lightcone",
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/shard",
        "//deploy/bazel/sys:pthread",
    ],
)
