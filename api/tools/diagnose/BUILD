# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "diagnose",
    srcs = glob(["*.c"]),
    hdrs = ["diagnose.h"],
    visibility = ["//api/tools:users"],
    deps = [
        "//api/toolkit/base",
        "//api/toolkit/formats",
        "//api/toolkit/session",
        "//api/tools/diagnose/bundle",
        "//api/tools/diagnose/console",
        "//api/tools/diagnose/report",
        "//dataplane/base",
    ],
)
