# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "epoch_list",
    hdrs = ["catalog_epoch_list.h"],
    visibility = [
        "//api/rpc:__pkg__",
        "//api/tools/send/feed:__pkg__",
    ],
)

lightcone_cc_library(
    name = "catalog",
    srcs = glob([
        "*.c",
        "*_internal.h",
    ]),
    hdrs = glob(
        ["*.h"],
        exclude = [
            "*_internal.h",
            "catalog_epoch_list.h",
        ],
    ),
    visibility = ["//visibility:public"],
    deps = [
        ":epoch_list",
        "//controlplane/placement",
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/port",
        "//dataplane/shard",
        "//dataplane/shard:shard_text",
        "//dataplane/tls:name",
        "//storage/engine",
        "//storage/snapshot",
        "//txn/command",
    ],
)

exports_files(
    ["catalog_settings.c"],
    visibility = ["//tests:__subpackages__"],
)
