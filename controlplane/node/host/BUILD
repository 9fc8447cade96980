# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

# The core implements it.
lightcone_cc_library(
    name = "host",
    hdrs = ["node_host.h"],
    visibility = ["//controlplane/node:__subpackages__"],
    deps = [
        ":types",
        "//controlplane/catalog",
        "//controlplane/operations",
        "//dataplane/replica",
        "//storage/raftlog",
        "//txn/apply",
        "//txn/gateway",
        "//txn/router",
    ],
)

lightcone_cc_library(
    name = "types",
    hdrs = [
        "node_heard.h",
        "node_task.h",
    ],
    visibility = ["//controlplane/node:__subpackages__"],
    deps = [
        "//dataplane/base",
        "//dataplane/shard",
    ],
)
