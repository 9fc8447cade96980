# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "obs",
    srcs = [
        "histogram.c",
        "log.c",
        "log_limit.c",
        "log_limit.h",
        "log_output.c",
        "log_output.h",
        "metrics.c",
    ],
    hdrs = [
        "histogram.h",
        "log.h",
        "log_format.h",
        "metrics.h",
        "metrics_list.h",
    ],
    visibility = ["//visibility:public"],
    deps = ["//dataplane/base"],
)

exports_files(
    ["metrics_list.h"],
    visibility = ["//tests:__subpackages__"],
)
