# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "raftlog",
    srcs = glob([
        "*.c",
        "*_internal.h",
    ]),
    hdrs = ["raftlog.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/obs",
        "//dataplane/port",
        "//dataplane/shard",
        "//storage/engine",
    ],
)
