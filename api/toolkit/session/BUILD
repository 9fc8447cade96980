# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "session",
    srcs = glob(["*.c"]),
    hdrs = glob(["*.h"]),
    visibility = ["//api/toolkit:users"],
    deps = [
        "//api/client:url",
        "//api/client",
        "//api/proto:errors",
        "//api/proto:lightcone",
        "//api/toolkit/base",
        "//api/toolkit/dev",
        "//api/toolkit/formats",
        "//dataplane/base",
        "//dataplane/codec:tuple",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//deploy/bazel/sys:pthread",
        "//txn/command",
    ],
)
