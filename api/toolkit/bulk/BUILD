# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "bulk",
    srcs = glob(["*.c"]),
    hdrs = glob(["*.h"]),
    visibility = ["//api/toolkit:users"],
    deps = [
        "//api/client",
        "//api/toolkit/base",
        "//api/toolkit/formats",
        "//api/toolkit/session",
        "//dataplane/base",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//deploy/bazel/sys:pthread",
        "//txn/collection:format",
    ],
)
