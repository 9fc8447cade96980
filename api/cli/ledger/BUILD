# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

# The format, which needs no cluster.
lightcone_cc_library(
    name = "files",
    srcs = [
        "ledger_clean.c",
        "ledger_dir.c",
        "ledger_erase.c",
        "ledger_file.c",
        "ledger_hash.c",
        "ledger_note.c",
        "ledger_proof.c",
        "ledger_reader.c",
        "ledger_record.c",
        "ledger_text.c",
        "ledger_tree.c",
        "ledger_verify.c",
        "ledger_writer.c",
    ],
    hdrs = [
        "ledger_clean.h",
        "ledger_dir.h",
        "ledger_erase.h",
        "ledger_file.h",
        "ledger_hash.h",
        "ledger_note.h",
        "ledger_proof.h",
        "ledger_reader.h",
        "ledger_record.h",
        "ledger_text.h",
        "ledger_tree.h",
        "ledger_verify.h",
        "ledger_writer.h",
    ],
    visibility = [
        "//api/cli:__pkg__",
        "//tests:__subpackages__",
    ],
    deps = [
        "//api/cli/base",
        "//dataplane/base",
        "//deploy/bazel/sys:openssl",
        "//deploy/bazel/sys:pthread",
    ],
)

# Following a keyspace, and comparing with it.
lightcone_cc_library(
    name = "ledger",
    srcs = [
        "ledger_cluster.c",
        "ledger_follow.c",
        "ledger_live.c",
        "ledger_pin.c",
    ],
    hdrs = [
        "ledger_cluster.h",
        "ledger_follow.h",
        "ledger_live.h",
        "ledger_pin.h",
    ],
    visibility = [
        "//api/cli:__pkg__",
    ],
    deps = [
        ":files",
        "//api/cli/backup",
        "//api/cli/backup/format",
        "//api/cli/base",
        "//api/cli/formats",
        "//api/cli/session",
        "//api/client",
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/hlc",
        "//dataplane/shard",
    ],
)
