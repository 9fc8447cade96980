# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "session",
    srcs = glob(["*.c"]),
    hdrs = glob(["*.h"]),
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/base",
        "//api/cli/dev",
        "//api/cli/formats",
        "//api/client",
        "//api/client:url",
        "//api/proto:errors",
        "//api/proto:lightcone",
        "//dataplane/base",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//deploy/bazel/sys:pthread",
        "//txn/command",
    ],
)
