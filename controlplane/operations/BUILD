# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "operations",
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
        "//controlplane/catalog",
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//txn/command",
        "//txn/heat",
    ],
)
