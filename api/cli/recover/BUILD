# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "recover",
    srcs = glob(["*.c"]),
    hdrs = ["recover.h"],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/base",
        "//api/cli/formats",
        "//api/cli/session",
        "//api/proto:lightcone",
        "//dataplane/base",
        "//dataplane/shard",
    ],
)
