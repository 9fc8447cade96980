# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "relay",
    srcs = glob(["*.c"]) + ["relay_link.h"],
    hdrs = ["relay.h"],
    visibility = ["//api/tools:users"],
    deps = [
        "//api/toolkit/base",
        "//api/toolkit/dev",
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/transport",
        "//deploy/bazel/sys:uv",
    ],
)
