# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "spans",
    srcs = glob([
        "*.c",
        "*_internal.h",
    ]),
    hdrs = ["spans.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/hlc",
        "//storage/engine",
    ],
)
