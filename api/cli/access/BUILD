# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "access",
    srcs = glob(["*.c"]),
    hdrs = ["access_show.h"],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/proto:lightcone",
        "//api/toolkit/base",
        "//api/toolkit/cert",
        "//api/toolkit/session",
        "//dataplane/base",
        "//dataplane/tls",
    ],
)
