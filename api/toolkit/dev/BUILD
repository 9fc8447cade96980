# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "dev",
    srcs = glob(["*.c"]),
    hdrs = glob(["*.h"]),
    visibility = ["//api/toolkit:users"],
    deps = [
        "//dataplane/base",
        "//dataplane/hlc",
        "//deploy/bazel/sys:jansson",
    ],
)
