# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "catalog",
    srcs = glob([
        "*.c",
        "*_internal.h",
    ]),
    hdrs = glob(
        ["*.h"],
        exclude = ["*_internal.h"],
    ),
    visibility = ["//visibility:public"],
    deps = [
        "//controlplane/placement",
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/port",
        "//dataplane/shard",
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
