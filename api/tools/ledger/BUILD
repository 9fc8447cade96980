# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

COMMANDS = [
    "command_ledger.c",
    "ledger_bucket.c",
    "ledger_cluster.c",
    "ledger_follow.c",
    "ledger_internal.h",
    "ledger_last.c",
    "ledger_live.c",
    "ledger_pin.c",
]

# The format, which needs no cluster.
lightcone_cc_library(
    name = "files",
    srcs = glob(
        ["*.c"],
        exclude = COMMANDS,
    ),
    hdrs = ["ledger.h"],
    visibility = [
        "//api/cli:__pkg__",
        "//tests:__subpackages__",
    ],
    deps = [
        "//api/toolkit/base",
        "//dataplane/base",
        "//deploy/bazel/sys:openssl",
        "//deploy/bazel/sys:pthread",
    ],
)

# The commands.
lightcone_cc_library(
    name = "ledger",
    srcs = COMMANDS,
    visibility = [
        "//api/cli:__pkg__",
    ],
    deps = [
        ":files",
        "//api/client",
        "//api/proto:job",
        "//api/toolkit/base",
        "//api/toolkit/formats",
        "//api/toolkit/follow",
        "//api/toolkit/session",
        "//api/toolkit/store",
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/hlc",
        "//dataplane/shard",
    ],
)
