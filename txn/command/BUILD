# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "command",
    srcs = [
        "command_act.c",
        "command_commit.c",
        "command_effect.c",
        "command_hold.c",
        "command_internal.h",
        "command_key.c",
        "command_merge.c",
        "command_message.c",
        "command_outbox.c",
        "command_read.c",
        "command_take.c",
        "command_topic.c",
        "command_txn.c",
        "command_versions.c",
        "command_watch.c",
    ],
    hdrs = [
        "command.h",
        "command_act.h",
        "command_effect.h",
        "command_hold.h",
        "command_kind.h",
        "command_merge.h",
        "command_outbox.h",
        "command_take.h",
        "command_topic.h",
        "command_txn.h",
        "command_versions.h",
        "command_watch.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/hlc",
        "//dataplane/shard",
    ],
)
