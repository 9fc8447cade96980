# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "gateway",
    srcs = [
        "gateway.c",
        "gateway_admit.c",
        "gateway_batch.c",
        "gateway_claim.c",
        "gateway_internal.h",
        "gateway_keys.c",
        "gateway_keys.h",
        "gateway_queue.c",
        "gateway_read.c",
        "gateway_read_keys.c",
        "gateway_read_range.c",
        "gateway_settle.c",
        "gateway_split.c",
        "gateway_tell.c",
        "gateway_trace.c",
        "gateway_txn.c",
    ],
    hdrs = [
        "gateway.h",
        "gateway_claim.h",
        "gateway_split.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/hlc",
        "//dataplane/obs",
        "//dataplane/port",
        "//dataplane/shard",
        "//deploy/bazel/sys:uthash",
        "//txn/command",
        "//txn/coordinator",
        "//txn/lock",
        "//txn/router",
        "//txn/trace",
    ],
)
