# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "access",
    srcs = glob([
        "*.c",
        "*_internal.h",
    ]),
    hdrs = [
        "access.h",
        "access_table.h",
        "audit.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//api/proto:lightcone",
        "//api/proto:methods",
        "//api/rpc",
        "//api/sso",
        "//controlplane/catalog",
        "//dataplane/base",
        "//dataplane/base:fair_pool",
        "//dataplane/loop",
        "//dataplane/obs",
        "//dataplane/shard",
        "//dataplane/tls",
        "//dataplane/tls:name",
        "//deploy/bazel/sys:openssl",
        "//deploy/bazel/sys:protobuf_c",
        "//deploy/bazel/sys:pthread",
        "//txn/collection:format",
        "//txn/command",
    ],
)
