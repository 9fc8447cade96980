# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "homes",
    srcs = [
        "homes.c",
        "homes_batch.c",
        "homes_batch.h",
        "homes_call.c",
        "homes_internal.h",
        "homes_invariants.c",
        "homes_join.c",
        "homes_link.c",
        "homes_loan.c",
        "homes_pin.c",
        "homes_receiver.c",
        "homes_receiver.h",
        "homes_sender.c",
        "homes_sender.h",
        "homes_stream.c",
        "homes_wire.c",
    ],
    hdrs = [
        "homes.h",
        "homes_status.h",
        "homes_wire.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/hlc",
        "//dataplane/obs",
        "//dataplane/shard",
        "//dataplane/support",
        "//txn/command",
        "//txn/crdt",
        "//txn/gateway",
        "//txn/watch",
    ],
)
