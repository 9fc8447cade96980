# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "session",
    srcs = [
        "admin_json.c",
        "fan_out.c",
        "fitness.c",
        "lifetime.c",
        "operation.c",
        "range.c",
        "read_options.c",
        "retain.c",
        "session.c",
        "shard_order.c",
    ],
    hdrs = [
        "admin_json.h",
        "fan_out.h",
        "fitness.h",
        "lifetime.h",
        "operation.h",
        "range.h",
        "read_options.h",
        "retain.h",
        "session.h",
        "shard_order.h",
    ],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/base",
        "//api/cli/dev",
        "//api/client",
        "//api/proto:lightcone",
        "//dataplane/base",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//deploy/bazel/sys:pthread",
        "//txn/command",
    ],
)
