# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "access",
    srcs = [
        "access.c",
        "access_caller.c",
        "access_held.c",
        "access_internal.h",
        "access_stamp.c",
        "access_table.c",
        "access_view.c",
        "audit.c",
        "audit_target.c",
    ],
    hdrs = [
        "access.h",
        "access_caller.h",
        "access_held.h",
        "access_stamp.h",
        "access_table.h",
        "access_view.h",
        "audit.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//api/proto:lightcone",
        "//api/proto:methods",
        "//api/rpc",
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
        "//txn/command",
    ],
)
