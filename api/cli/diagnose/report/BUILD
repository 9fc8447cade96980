# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "report",
    srcs = glob(["*.c"]) + ["report_internal.h"],
    hdrs = ["report.h"],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/base",
        "//api/cli/diagnose/timeline",
        "//api/cli/formats",
        "//dataplane/base",
        "//dataplane/hlc",
    ],
)
