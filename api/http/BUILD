# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "http",
    srcs = ["http.c"],
    hdrs = ["http.h"],
    visibility = ["//api:__subpackages__"],
    deps = [
        "//dataplane/base",
        "//dataplane/loop",
        "//dataplane/transport",
        "//deploy/bazel/sys:microhttpd",
        "//deploy/bazel/sys:pthread",
    ],
)
