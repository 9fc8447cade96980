# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "hlc",
    srcs = [
        "hlc.c",
        "hlc_drift.c",
        "hlc_skew.c",
        "hlc_time.c",
    ],
    hdrs = [
        "hlc.h",
        "hlc_drift.h",
        "hlc_skew.h",
        "hlc_time.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//deploy/bazel/sys:m",
    ],
)
