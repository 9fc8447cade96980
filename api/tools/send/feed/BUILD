# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "feed",
    srcs = glob(["*.c"]) + ["feed_internal.h"],
    hdrs = ["feed.h"],
    visibility = ["//api/tools:users"],
    deps = [
        "//api/client",
        "//api/toolkit/base",
        "//api/toolkit/follow",
        "//api/toolkit/session",
        "//api/tools/send/sink",
        "//controlplane/catalog:epoch_list",
        "//dataplane/base",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//txn/command",
    ],
)
