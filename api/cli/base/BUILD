# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "base",
    srcs = [
        "arena.c",
        "args.c",
        "cli.c",
        "interrupt.c",
        "json_report.c",
        "json_text.c",
        "key.c",
        "moment.c",
        "parallel.c",
        "progress.c",
        "reason.c",
        "suggest.c",
        "table.c",
        "temp_file.c",
        "text.c",
        "tuple_format.c",
        "tuple_parse.c",
        "wait.c",
    ],
    hdrs = [
        "arena.h",
        "args.h",
        "cli.h",
        "interrupt.h",
        "json_report.h",
        "json_text.h",
        "key.h",
        "moment.h",
        "parallel.h",
        "progress.h",
        "reason.h",
        "suggest.h",
        "table.h",
        "temp_file.h",
        "text.h",
        "tuple_text.h",
        "wait.h",
    ],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/client:tuple",
        "//api/proto:errors",
        "//dataplane/base",
        "//dataplane/hlc",
        "//deploy/bazel/sys:jansson",
        "//deploy/bazel/sys:pthread",
    ],
)

exports_files(
    ["cli.h"],
    visibility = ["//tests:__subpackages__"],
)
