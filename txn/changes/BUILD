# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "changes",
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
        "//dataplane/codec",
        "//dataplane/hlc",
        "//dataplane/port",
        "//dataplane/replica",
        "//storage/engine",
        "//storage/mvcc",
        "//txn/apply",
        "//txn/command",
    ],
)
