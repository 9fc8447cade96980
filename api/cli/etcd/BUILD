# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "etcd",
    srcs = [
        "etcd_copy.c",
        "etcd_copy.h",
        "etcd_import.c",
        "etcd_source.c",
        "etcd_target.c",
    ],
    hdrs = [
        "etcd_import.h",
        "etcd_source.h",
        "etcd_target.h",
    ],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/backup",
        "//api/cli/base",
        "//api/cli/bulk",
        "//api/cli/session",
        "//api/rpc:outbound",
        "//dataplane/base",
        "//dataplane/shard",
        "//deploy/bazel/sys:protobuf_c",
        "//txn/command",
        "//txn/etcd:layout",
        "//txn/etcd:lease_rows",
        "//txn/etcd:schema",
    ],
)
