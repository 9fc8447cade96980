# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "doc",
    srcs = glob([
        "*.c",
        "*.h",
    ]),
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/kv",
        "//api/client",
        "//api/toolkit/base",
        "//api/toolkit/formats",
        "//api/toolkit/session",
        "//dataplane/base",
        "//dataplane/codec:json",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//txn/collection:format",
    ],
)
