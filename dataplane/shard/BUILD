# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "shard",
    srcs = glob(
        ["*.c"],
        exclude = ["shard_text.c"],
    ),
    hdrs = glob(
        ["*.h"],
        exclude = ["shard_text.h"],
    ),
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/hlc",
    ],
)

lightcone_cc_library(
    name = "shard_text",
    srcs = ["shard_text.c"],
    hdrs = ["shard_text.h"],
    visibility = ["//visibility:public"],
    deps = ["//dataplane/base"],
)
