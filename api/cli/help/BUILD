# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "help",
    srcs = glob(["*.c"]),
    hdrs = glob(["*.h"]),
    visibility = ["//api/cli:__pkg__"],
    deps = [
        "//api/toolkit/base",
        "//dataplane/base",
        "//dataplane/base:commit",
    ],
)
