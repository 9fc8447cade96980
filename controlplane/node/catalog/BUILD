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
    visibility = ["//controlplane/node:__subpackages__"],
    deps = [
        "//controlplane/catalog",
        "//controlplane/node/host:types",
        "//dataplane/base",
        "//dataplane/obs",
        "//dataplane/replica",
        "//storage/raftlog",
        "//txn/router",
    ],
)
