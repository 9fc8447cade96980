# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "codec",
    srcs = [
        "etcd_decode.c",
        "json_decode.c",
        "json_encode.c",
    ],
    hdrs = [
        "etcd_decode.h",
        "json_codec.h",
    ],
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
    srcs = [
        "etcd_cluster.c",
        "etcd_deadline.c",
        "etcd_errors.c",
        "etcd_job.c",
        "etcd_methods.c",
        "etcd_server.c",
        "etcd_server_internal.h",
        "etcd_streams.c",
        "json_internal.h",
        "json_request.c",
        "json_response.c",
        "json_routes.c",
        "json_server.c",
        "json_server.h",
        "json_tls.c",
        "json_tls.h",
    ],
    hdrs = ["etcd_server.h"],
    visibility = ["//api/daemon:__pkg__"],
    deps = [
        ":codec",
        "//api/access",
        "//api/http",
        "//api/node",
        "//api/proto:methods",
        "//api/rpc",
        "//controlplane/catalog",
        "//dataplane/base",
        "//dataplane/loop",
        "//dataplane/obs",
        "//dataplane/shard",
        "//dataplane/tls",
        "//deploy/bazel/sys:gnutls",
        "//deploy/bazel/sys:microhttpd",
        "//deploy/bazel/sys:openssl",
        "//deploy/bazel/sys:pthread",
        "//txn/etcd",
        "//txn/etcd:layout",
        "//txn/etcd:lock",
        "//txn/etcd:watch",
        "//txn/gateway",
    ],
)
