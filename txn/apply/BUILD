# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "apply",
    srcs = [
        "apply.c",
        "apply_command.c",
        "apply_decided.c",
        "apply_digest.c",
        "apply_effect.c",
        "apply_internal.h",
        "apply_merge.c",
        "apply_merged.c",
        "apply_merged.h",
        "apply_prepare.c",
        "apply_record.c",
        "apply_resolve.c",
        "apply_snapshot.c",
        "apply_store.c",
        "apply_touched.c",
    ],
    hdrs = [
        "apply.h",
        "apply_decided.h",
        "apply_touched.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/hlc",
        "//dataplane/port",
        "//dataplane/shard",
        "//deploy/bazel/sys:uthash",
        "//storage/engine",
        "//storage/mvcc",
        "//storage/snapshot",
        "//txn/command",
        "//txn/lock",
        "//txn/outbox",
        "//txn/trace",
    ],
)
