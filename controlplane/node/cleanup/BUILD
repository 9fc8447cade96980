# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "cleanup",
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
        "//controlplane/node/recovery",
        "//dataplane/base",
        "//dataplane/obs",
        "//dataplane/replica",
        "//dataplane/shard",
        "//txn/apply",
        "//txn/command",
        "//txn/outbox",
    ],
)
