# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "lock",
    srcs = glob(["*.c"]),
    hdrs = ["lock.h"],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/client",
        "//api/toolkit/base",
        "//api/toolkit/session",
        "//dataplane/base",
    ],
)
