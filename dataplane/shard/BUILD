# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "shard",
    srcs = [
        "shard.c",
        "shard_map.c",
        "shard_merge.c",
        "shard_recovery.c",
        "shard_split.c",
    ],
    hdrs = [
        "shard.h",
        "shard_home.h",
        "shard_map.h",
        "shard_mode.h",
        "shard_merge.h",
        "shard_margin.h",
        "shard_options.h",
        "shard_quorum.h",
        "shard_recovery.h",
        "shard_split.h",
        "shard_staging.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/hlc",
        "//deploy/bazel/sys:uthash",
    ],
)

lightcone_cc_library(
    name = "shard_text",
    srcs = ["shard_text.c"],
    hdrs = ["shard_text.h"],
    visibility = ["//visibility:public"],
    deps = ["//dataplane/base"],
)
