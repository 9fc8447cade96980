# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "query",
    srcs = glob(["*.c"]),
    hdrs = glob(["*.h"]),
    visibility = ["//api/tools:users"],
    deps = [
        "//api/client",
        "//api/toolkit/base",
        "//api/toolkit/formats",
        "//api/toolkit/session",
        "//dataplane/base",
        "//dataplane/codec:json",
        "//dataplane/codec:tuple",
        "//deploy/bazel/sys:m",
        "//deploy/bazel/sys:pthread",
        "//deploy/bazel/sys:sqlite",
        "//txn/collection:format",
    ],
)
