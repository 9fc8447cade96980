# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "router",
    srcs = [
        "router.c",
        "router_call.c",
        "router_clock.c",
        "router_internal.h",
        "router_probe.c",
        "router_route.c",
        "router_silence.c",
        "router_target.c",
        "router_waits.c",
    ],
    hdrs = [
        "router.h",
        "router_clock.h",
        "router_count.h",
        "router_route.h",
        "router_silence.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/hlc",
        "//dataplane/obs",
        "//dataplane/shard",
        "//txn/command",
        "//txn/participant",
    ],
)
