# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

# liblightcone. Always linked whole, since nothing in the shared library calls its entry points.
lightcone_cc_library(
    name = "client",
    srcs = [
        "blocking.c",
        "client.c",
        "client_internal.h",
        "decode.c",
        "encode.c",
        "follow.c",
        "follow.h",
        "map.c",
        "node.c",
        "request.c",
        "scan.c",
        "stream.c",
        "subscribe.c",
        "txn.c",
        "txn_internal.h",
        "txn_outcome.c",
        "txn_stream.c",
        "unary.c",
        "wait.c",
        "watch.c",
    ],
    hdrs = [
        "admin.h",
        "lightcone.h",
        "lightcone_stream.h",
        "lightcone_txn.h",
    ],
    alwayslink = True,
    visibility = ["//visibility:public"],
    deps = [
        "//api/proto:lightcone",
        "//api/proto:wire",
        "//api/rpc:core_init",
        "//dataplane/base",
        "//dataplane/shard",
        "//deploy/bazel/sys:grpc",
        "//deploy/bazel/sys:pthread",
    ],
)
