# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "feed",
    srcs = glob(["*.c"]) + ["feed_internal.h"],
    hdrs = ["feed.h"],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/base",
        "//api/cli/session",
        "//api/cli/sink",
        "//api/client",
        "//api/proto:errors",
        "//dataplane/base",
        "//dataplane/shard",
        "//txn/command",
    ],
)
