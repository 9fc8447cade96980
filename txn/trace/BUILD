# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "trace",
    srcs = glob(["*.c"]),
    hdrs = ["trace.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//txn/command",
    ],
)
