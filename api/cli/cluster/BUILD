# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "cluster",
    srcs = glob(["*.c"]),
    hdrs = glob(["*.h"]),
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/access",
        "//api/toolkit/base",
        "//api/toolkit/session",
        "//dataplane/base",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//deploy/bazel/sys:jansson",
    ],
)
