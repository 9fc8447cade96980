# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library", "lightcone_proto_c")

lightcone_proto_c(
    name = "schema",
    src = "etcd.proto",
    visibility = ["//api:__subpackages__"],
)

exports_files(["etcd.proto"])

lightcone_cc_library(
    name = "layout",
    srcs = ["etcd_layout.c"],
    hdrs = ["etcd_layout.h"],
    visibility = ["//api:__subpackages__"],
    deps = [
        "//dataplane/base",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//txn/command",
    ],
)

lightcone_cc_library(
    name = "core",
    srcs = glob(
        ["*.c"],
        exclude = ["etcd_layout.c"],
    ),
    hdrs = [
        "etcd.h",
        "etcd_internal.h",
    ],
    visibility = ["//api/etcd:__pkg__"],
    deps = [
        ":layout",
        ":schema",
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/hlc",
        "//dataplane/obs",
        "//dataplane/port",
        "//dataplane/replica",
        "//dataplane/shard",
        "//txn/apply",
        "//txn/command",
        "//txn/gateway",
        "//txn/router",
        "//txn/watch",
    ],
)
