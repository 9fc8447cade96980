# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "home_wire",
    srcs = ["home_wire.c"],
    hdrs = ["homes.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//api/proto:wire",
        "//dataplane/base",
        "//dataplane/shard",
        "//txn/crdt",
    ],
)

lightcone_cc_library(
    name = "home_lookup",
    srcs = ["home_lookup.c"],
    hdrs = ["homes.h"],
    visibility = ["//visibility:public"],
    deps = [
        ":home_wire",
        "//api/node",
        "//api/rpc",
        "//controlplane/catalog",
        "//controlplane/node:node_core",
        "//dataplane/base",
        "//dataplane/support",
    ],
)
