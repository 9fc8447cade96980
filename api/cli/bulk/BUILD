# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "bulk",
    srcs = [
        "batch.c",
        "bulk.c",
        "expiry.c",
        "neighbors.c",
        "pipeline.c",
        "throttle.c",
    ],
    hdrs = [
        "batch.h",
        "bulk.h",
        "expiry.h",
        "neighbors.h",
        "pipeline.h",
        "throttle.h",
    ],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/base",
        "//api/cli/formats",
        "//api/cli/session",
        "//api/client",
        "//dataplane/base",
        "//dataplane/hlc",
        "//deploy/bazel/sys:pthread",
        "//deploy/bazel/sys:uthash",
    ],
)
