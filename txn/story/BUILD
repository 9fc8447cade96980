# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "story",
    srcs = [
        "story.c",
    ],
    hdrs = [
        "story.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//txn/command",
    ],
)
