# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "kv",
    srcs = glob(["*.c"]),
    hdrs = glob(["*.h"]),
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/recover",
        "//api/client",
        "//api/toolkit/base",
        "//api/toolkit/bulk",
        "//api/toolkit/formats",
        "//api/toolkit/session",
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//deploy/bazel/sys:pthread",
        "//txn/collection:format",
        "//txn/command",
    ],
)
