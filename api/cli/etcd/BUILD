# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "etcd",
    srcs = glob(["*.c"]) + ["etcd_import_internal.h"],
    hdrs = ["etcd_target.h"],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/backup/live",
        "//api/cli/backup/staging",
        "//api/cli/base",
        "//api/cli/bulk",
        "//api/cli/session",
        "//api/etcd/core:layout",
        "//api/etcd/core:schema",
        "//api/rpc:outbound",
        "//dataplane/base",
        "//dataplane/shard",
        "//deploy/bazel/sys:protobuf_c",
        "//txn/command",
    ],
)
