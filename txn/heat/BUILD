# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "heat",
    srcs = glob([
        "*.c",
        "*_internal.h",
    ]),
    hdrs = [
        "heat.h",
        "heat_followers.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/shard",
        "//txn/command",
    ],
)
