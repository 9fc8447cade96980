# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "data",
    srcs = [
        "batch.c",
        "count.c",
        "data.c",
        "data_internal.h",
        "decode.c",
        "decode_commit.c",
        "decode_effect.c",
        "decode_key.c",
        "decode_scan.c",
        "decode_transact.c",
        "directory.c",
        "encode.c",
        "scan.c",
        "transact.c",
        "transact_internal.h",
        "transact_read.c",
        "unary.c",
    ],
    hdrs = [
        "data.h",
        "directory.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//api/proto:wire",
        "//api/rpc",
        "//dataplane/base",
        "//dataplane/hlc",
        "//dataplane/loop",
        "//dataplane/port",
        "//dataplane/shard",
        "//deploy/bazel/sys:protobuf_c",
        "//txn/command",
        "//txn/gateway",
        "//txn/interactive",
        "//txn/session",
    ],
)
