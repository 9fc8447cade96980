# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

CODEC = [
    "etcd_decode.c",
    "json_decode.c",
    "json_encode.c",
]

lightcone_cc_library(
    name = "codec",
    srcs = CODEC,
    hdrs = ["etcd_codec.h"],
    deps = [
        "//api/proto:wire",
        "//dataplane/base",
        "//deploy/bazel/sys:jansson",
        "//deploy/bazel/sys:openssl",
        "//deploy/bazel/sys:protobuf_c",
    ],
)

lightcone_cc_library(
    name = "etcd",
    srcs = glob(
        [
            "*.c",
            "*_internal.h",
        ],
        exclude = CODEC,
    ),
    hdrs = ["etcd_server.h"],
    visibility = ["//api/daemon:__pkg__"],
    deps = [
        ":codec",
        "//api/access",
        "//api/etcd/core:layout",
        "//api/http",
        "//api/node",
        "//api/proto:methods",
        "//api/rpc",
        "//controlplane/catalog",
        "//controlplane/node:node_core",
        "//dataplane/base",
        "//dataplane/loop",
        "//dataplane/obs",
        "//dataplane/shard",
        "//dataplane/tls",
        "//deploy/bazel/sys:gnutls",
        "//deploy/bazel/sys:microhttpd",
        "//deploy/bazel/sys:openssl",
        "//deploy/bazel/sys:pthread",
        "//api/etcd/core",
        "//txn/gateway",
    ],
)
