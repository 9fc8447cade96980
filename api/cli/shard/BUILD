# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "shard",
    srcs = glob(["*.c"]),
    hdrs = glob(["*.h"]),
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/txn",
        "//api/toolkit/base",
        "//api/toolkit/session",
        "//dataplane/base",
        "//dataplane/hlc",
        "//dataplane/shard",
    ],
)
