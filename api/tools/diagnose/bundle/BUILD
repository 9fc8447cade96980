# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "bundle",
    srcs = glob(["*.c"]) + ["allowlist.h"],
    hdrs = ["bundle.h"],
    visibility = ["//api/tools:users"],
    deps = [
        "//api/toolkit/base",
        "//api/toolkit/formats",
        "//api/tools/diagnose/report",
        "//dataplane/base",
        "//deploy/bazel/sys:jansson",
        "//deploy/bazel/sys:openssl",
        "//deploy/bazel/sys:z",
    ],
)
