# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "base",
    srcs = glob(["*.c"]),
    hdrs = glob(["*.h"]),
    visibility = ["//api/toolkit:users"],
    deps = [
        "//api/proto:errors",
        "//dataplane/base",
        "//dataplane/codec:json",
        "//dataplane/codec:tuple",
        "//dataplane/hlc",
        "//deploy/bazel/sys:jansson",
        "//deploy/bazel/sys:openssl",
        "//deploy/bazel/sys:pthread",
        "//deploy/bazel/sys:unistring",
    ],
)

exports_files(
    ["cli.h"],
    visibility = ["//tests:__subpackages__"],
)
