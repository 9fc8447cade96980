# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "etcd",
    srcs = glob(["*.c"]) + ["etcd_import_internal.h"],
    hdrs = ["etcd_target.h"],
    visibility = ["//api/tools:users"],
    deps = [
        "//api/etcd/core:layout",
        "//api/etcd/core:schema",
        "//api/rpc:outbound",
        "//api/toolkit/base",
        "//api/toolkit/bulk",
        "//api/toolkit/session",
        "//dataplane/base",
        "//dataplane/shard",
        "//deploy/bazel/sys:protobuf_c",
        "//txn/command",
    ],
)
