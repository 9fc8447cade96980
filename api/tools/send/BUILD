# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "send",
    srcs = glob(["*.c"]),
    visibility = ["//api/tools:users"],
    deps = [
        "//api/toolkit/base",
        "//api/toolkit/follow",
        "//api/toolkit/session",
        "//api/tools/send/sink",
        "//dataplane/base",
        "//dataplane/hlc",
        "//deploy/bazel/sys:pthread",
    ],
)
