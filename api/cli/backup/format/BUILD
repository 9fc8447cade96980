# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "format",
    srcs = glob(["*.c"]),
    hdrs = ["backup_format.h"],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/backup/store",
        "//api/cli/base",
        "//api/cli/formats",
        "//api/client",
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//deploy/bazel/sys:openssl",
        "//deploy/bazel/sys:zstd",
    ],
)
