# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "base",
    srcs = [
        "args.c",
        "cli.c",
        "interrupt.c",
        "json_text.c",
        "moment.c",
        "progress.c",
        "suggest.c",
        "table.c",
        "text.c",
    ],
    hdrs = [
        "args.h",
        "cli.h",
        "interrupt.h",
        "json_text.h",
        "moment.h",
        "progress.h",
        "suggest.h",
        "table.h",
        "text.h",
    ],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//dataplane/base",
        "//dataplane/hlc",
        "//deploy/bazel/sys:jansson",
    ],
)

exports_files(
    ["cli.h"],
    visibility = ["//tests:__subpackages__"],
)
