# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "coordinator",
    srcs = glob(["*.c"]),
    hdrs = ["coordinator.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/hlc",
        "//txn/command",
    ],
)
