# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "report",
    srcs = glob(["*.c"]) + ["report_internal.h"],
    hdrs = ["report.h"],
    visibility = ["//api/tools:users"],
    deps = [
        "//api/toolkit/base",
        "//api/toolkit/formats",
        "//api/tools/diagnose/timeline",
        "//dataplane/base",
        "//dataplane/hlc",
    ],
)
