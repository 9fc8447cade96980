# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "retained_log",
    srcs = [
        "log_files.c",
        "retained_log.c",
    ],
    hdrs = ["diagnostics.h"],
    visibility = ["//api/daemon:__pkg__"],
    deps = [
        "//dataplane/base",
        "//dataplane/obs",
        "//deploy/bazel/sys:pthread",
    ],
)

lightcone_cc_library(
    name = "diagnostics",
    srcs = ["diagnostics.c"],
    hdrs = ["diagnostics.h"],
    visibility = ["//api/daemon:__pkg__"],
    deps = [
        ":retained_log",
        "//api/node:config",
        "//api/proto:lightcone",
        "//api/rpc",
        "//dataplane/base",
        "//deploy/bazel/sys:pthread",
    ],
)
