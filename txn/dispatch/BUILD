# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "dispatch",
    srcs = glob([
        "*.c",
        "*_internal.h",
    ]),
    hdrs = glob(
        ["*.h"],
        exclude = ["*_internal.h"],
    ),
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/obs",
        "//dataplane/replica",
        "//dataplane/shard",
        "//dataplane/support",
        "//txn/apply",
        "//txn/command",
        "//txn/outbox",
    ],
)
