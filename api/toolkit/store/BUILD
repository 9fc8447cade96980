# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "store",
    srcs = glob(["*.c"]),
    hdrs = glob(["*.h"]),
    visibility = ["//api/toolkit:users"],
    deps = [
        "//api/client",
        "//api/toolkit/base",
        "//api/toolkit/formats",
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/hlc",
        "//deploy/bazel/sys:curl",
        "//deploy/bazel/sys:expat",
        "//deploy/bazel/sys:jansson",
        "//deploy/bazel/sys:openssl",
        "//deploy/bazel/sys:zstd",
    ],
)
