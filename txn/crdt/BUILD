# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "crdt",
    srcs = [
        "crdt_internal.h",
        "crdt_invariants.c",
        "crdt_join.c",
        "crdt_progress.c",
        "crdt_state.c",
        "crdt_vector.c",
        "crdt_view.c",
        "crdt_write.c",
    ],
    hdrs = [
        "crdt.h",
        "crdt_progress.h",
        "crdt_vector.h",
        "crdt_view.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//txn/command",
    ],
)
