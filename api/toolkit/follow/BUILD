# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "follow",
    srcs = glob(["*.c"]),
    hdrs = ["follower.h"],
    visibility = ["//api/toolkit:users"],
    deps = [
        "//api/client",
        "//api/proto:errors",
        "//api/toolkit/base",
        "//api/toolkit/session",
        "//dataplane/base",
    ],
)
