# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "stream",
    srcs = [
        "effect_wire.c",
        "stream.c",
        "stream_internal.h",
        "stream_subscribe.c",
        "stream_watch.c",
    ],
    hdrs = [
        "effect_wire.h",
        "stream.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//api/access",
        "//api/homes:home_lookup",
        "//api/homes:home_wire",
        "//api/node",
        "//controlplane/node:node_core",
        "//api/proto:wire",
        "//api/rpc",
        "//dataplane/base",
        "//txn/command",
    ],
)
