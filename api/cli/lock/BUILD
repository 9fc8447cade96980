# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "lock",
    srcs = [
        "lock_child.c",
        "lock_hold.c",
    ],
    hdrs = [
        "lock_child.h",
        "lock_hold.h",
    ],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/base",
        "//api/cli/session",
        "//api/client",
        "//dataplane/base",
    ],
)
