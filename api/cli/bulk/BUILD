# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "bulk",
    srcs = glob(["*.c"]),
    hdrs = glob(["*.h"]),
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/base",
        "//api/cli/formats",
        "//api/cli/session",
        "//api/client",
        "//dataplane/base",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//deploy/bazel/sys:pthread",
    ],
)
