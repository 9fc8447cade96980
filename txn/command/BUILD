# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "command",
    srcs = glob(
        [
            "*.c",
            "*_internal.h",
        ],
        exclude = ["command_text.c"],
    ),
    hdrs = glob(
        ["*.h"],
        exclude = [
            "*_internal.h",
            "command_text.h",
        ],
    ),
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/codec:tuple",
        "//dataplane/hlc",
        "//dataplane/shard",
    ],
)

lightcone_cc_library(
    name = "command_text",
    srcs = ["command_text.c"],
    hdrs = ["command_text.h"],
    visibility = ["//visibility:public"],
    deps = [
        ":command",
        "//dataplane/base",
    ],
)
