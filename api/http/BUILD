# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "http",
    srcs = ["http.c"],
    hdrs = ["http.h"],
    visibility = [
        "//api/daemon:__pkg__",
        "//api/etcd:__pkg__",
    ],
    deps = [
        ":listen",
        "//dataplane/base",
        "//dataplane/loop",
        "//dataplane/transport",
        "//deploy/bazel/sys:microhttpd",
        "//deploy/bazel/sys:pthread",
    ],
)

lightcone_cc_library(
    name = "listen",
    hdrs = ["listen.h"],
    visibility = ["//api/console:__pkg__"],
)
