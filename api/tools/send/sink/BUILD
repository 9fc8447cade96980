# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "sink",
    srcs = glob(["*.c"]),
    hdrs = glob(["*.h"]),
    visibility = ["//api/tools:users"],
    deps = [
        "//api/client",
        "//api/toolkit/base",
        "//api/toolkit/formats",
        "//dataplane/base",
        "//deploy/bazel/sys:curl",
        "//deploy/bazel/sys:jansson",
        "//deploy/bazel/sys:openssl",
        "//deploy/bazel/sys:rdkafka",
    ],
)
