# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_binary", "lightcone_cc_library")

# The table of commands, the dispatcher, and the shell, which calls it.
lightcone_cc_library(
    name = "cli",
    srcs = glob(
        ["*.c"],
        exclude = ["main.c"],
    ),
    hdrs = glob(["*.h"]),
    deps = [
        "//api/cli/access",
        "//api/cli/cluster",
        "//api/cli/dev",
        "//api/cli/doc",
        "//api/cli/help",
        "//api/cli/keyspace",
        "//api/cli/kv",
        "//api/cli/lock",
        "//api/cli/outbox",
        "//api/cli/query",
        "//api/cli/recover",
        "//api/cli/shard",
        "//api/cli/shell",
        "//api/cli/txn",
        "//api/client",
        "//api/toolkit/base",
        "//api/toolkit/formats",
        "//api/toolkit/session",
        "//api/tools/backup",
        "//api/tools/bench",
        "//api/tools/diagnose",
        "//api/tools/etcd",
        "//api/tools/job",
        "//api/tools/ledger",
        "//api/tools/relay",
        "//api/tools/send",
        "//api/tools/send/feed",
        "//dataplane/base",
    ],
)

lightcone_cc_binary(
    name = "lightcone",
    srcs = ["main.c"],
    fast_start = True,
    visibility = ["//visibility:public"],
    deps = [
        ":cli",
        "//api/daemon:process",
        "//api/toolkit/base",
        "//api/tools/job",
    ],
)
