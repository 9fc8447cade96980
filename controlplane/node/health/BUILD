# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "health",
    srcs = glob([
        "*.c",
        "*_internal.h",
    ]),
    hdrs = glob(
        ["*.h"],
        exclude = ["*_internal.h"],
    ),
    visibility = ["//controlplane/node:__subpackages__"],
    deps = [
        "//controlplane/catalog",
        "//controlplane/node/host",
        "//controlplane/operations",
        "//dataplane/base",
        "//dataplane/obs",
        "//dataplane/replica",
        "//dataplane/shard",
        "//storage/engine",
        "//txn/outbox",
    ],
)
