# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "raftlog",
    srcs = [
        "raftlog.c",
        "raftlog_internal.h",
        "raftlog_marks.c",
        "raftlog_pending.c",
        "raftlog_read.c",
        "raftlog_record.c",
        "raftlog_recover.c",
        "raftlog_repair.c",
        "raftlog_sizes.c",
        "raftlog_terms.c",
    ],
    hdrs = ["raftlog.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/obs",
        "//dataplane/port",
        "//dataplane/shard",
        "//deploy/bazel/sys:uthash",
        "//storage/engine",
    ],
)
