# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "shards",
    srcs = glob(["*.c"]),
    hdrs = glob(["*.h"]),
    visibility = ["//controlplane/node:__subpackages__"],
    deps = [
        "//controlplane/catalog",
        "//controlplane/node/catalog",
        "//controlplane/node/cleanup",
        "//controlplane/node/clock",
        "//controlplane/node/health",
        "//controlplane/node/host:types",
        "//controlplane/node/recovery",
        "//controlplane/operations",
        "//dataplane/base",
        "//dataplane/obs",
        "//dataplane/replica",
        "//dataplane/shard",
        "//txn/apply",
        "//txn/changes",
        "//txn/command",
        "//txn/fence",
        "//txn/gateway",
        "//txn/heat",
        "//txn/router",
        "//txn/trace",
    ],
)
