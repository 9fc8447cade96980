# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "recover",
    srcs = glob(["*.c"]),
    hdrs = ["recover.h"],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/proto:lightcone",
        "//api/toolkit/base",
        "//api/toolkit/formats",
        "//api/toolkit/session",
        "//dataplane/base",
        "//dataplane/shard",
    ],
)
