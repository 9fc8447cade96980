# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_binary", "lightcone_cc_library")

# The commands, help and the shell.
lightcone_cc_library(
    name = "cli",
    srcs = glob(
        ["*.c"],
        exclude = ["main.c"],
    ),
    hdrs = glob(["*.h"]),
    visibility = ["//visibility:public"],
    deps = [
        "//api/cli/access",
        "//api/cli/access/cert",
        "//api/cli/backup",
        "//api/cli/backup/format",
        "//api/cli/backup/live",
        "//api/cli/backup/restore",
        "//api/cli/base",
        "//api/cli/bulk",
        "//api/cli/dev",
        "//api/cli/dev/relay",
        "//api/cli/diagnose",
        "//api/cli/etcd",
        "//api/cli/feed",
        "//api/cli/formats",
        "//api/cli/job",
        "//api/cli/ledger",
        "//api/cli/lock",
        "//api/cli/recover",
        "//api/cli/session",
        "//api/cli/sink",
        "//api/client",
        "//dataplane/base",
        "//dataplane/base:commit",
        "//dataplane/codec",
        "//dataplane/hlc",
        "//dataplane/obs",
        "//dataplane/shard",
        "//dataplane/shard:shard_text",
        "//deploy/bazel/sys:edit",
        "//deploy/bazel/sys:jansson",
        "//deploy/bazel/sys:pthread",
        "//txn/command",
    ],
)

lightcone_cc_binary(
    name = "lightcone",
    srcs = ["main.c"],
    fast_start = True,
    visibility = ["//visibility:public"],
    deps = [
        ":cli",
        "//api/cli/base",
        "//api/cli/job",
        "//api/daemon:process",
    ],
)
