# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "bench",
    srcs = glob(["*.c"]),
    hdrs = glob(["*.h"]),
    visibility = ["//api/tools:users"],
    deps = [
        "//api/client",
        "//api/toolkit/base",
        "//api/toolkit/bulk",
        "//api/toolkit/formats",
        "//api/toolkit/session",
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/obs",
        "//deploy/bazel/sys:pthread",
    ],
)
