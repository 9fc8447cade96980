# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "relay",
    srcs = [
        "relay.c",
        "relay_greeting.c",
        "relay_greeting.h",
        "relay_link.c",
        "relay_link.h",
    ],
    hdrs = ["relay.h"],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/transport",
        "//deploy/bazel/sys:uthash",
        "//deploy/bazel/sys:uv",
    ],
)
