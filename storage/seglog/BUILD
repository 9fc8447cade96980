# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "seglog",
    srcs = glob(
        [
            "*.c",
            "*_internal.h",
        ],
        exclude = ["seglog_posix.c"],
    ),
    hdrs = ["seglog.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//storage/cipher",
        "//storage/engine",
    ],
)

lightcone_cc_library(
    name = "seglog_posix",
    srcs = ["seglog_posix.c"],
    hdrs = ["seglog_posix.h"],
    visibility = ["//visibility:public"],
    deps = [
        ":seglog",
        "//dataplane/base",
        "//storage/engine:ballast",
    ],
)
