# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "query",
    srcs = glob(["*.c"]),
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/toolkit/base",
        "//api/toolkit/session",
        "//api/tools/query",
        "//dataplane/base",
    ],
)
