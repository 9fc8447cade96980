# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "heat",
    srcs = [
        "heat.c",
        "heat_internal.h",
        "heat_search.c",
    ],
    hdrs = [
        "heat.h",
        "heat_load.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/shard",
        "//txn/command",
    ],
)
