# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "diagnose",
    srcs = glob(["*.c"]),
    hdrs = ["diagnose.h"],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/base",
        "//api/cli/diagnose/bundle",
        "//api/cli/diagnose/console",
        "//api/cli/diagnose/report",
        "//api/cli/formats",
        "//api/cli/session",
        "//dataplane/base",
    ],
)
