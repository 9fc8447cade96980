# SPDX-License-Identifier: Apache-2.0
load("@lightcone_rules//:defs.bzl", "cc_binary")
load("//deploy/bazel:defs.bzl", "lightcone_cc_library", "lightcone_cc_test")
load("//tests/harness:defs.bzl", "script_test")

# Apart from the others, so that a unit test can feed them generated documents.
lightcone_cc_library(
    name = "json_targets",
    testonly = True,
    srcs = ["json_targets.c"],
    hdrs = ["fuzz.h"],
    visibility = ["//tests/unit/dataplane/codec:__pkg__"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec:json",
        "//deploy/bazel/sys:jansson",
        "//txn/collection:format",
    ],
)

lightcone_cc_library(
    name = "targets",
    testonly = True,
    srcs = [
        "backup_targets.c",
        "command_targets.c",
        "doc_targets.c",
        "etcd_targets.c",
        "fuzz.c",
        "ledger_targets.c",
        "request_targets.c",
        "router_targets.c",
        "segment_targets.c",
        "sso_targets.c",
        "state_targets.c",
        "text_targets.c",
        "wire_targets.c",
    ],
    hdrs = ["fuzz.h"],
    deps = [
        ":json_targets",
        "//api/cli",
        "//api/data",
        "//api/etcd:codec",
        "//api/etcd/core:schema",
        "//api/node:config",
        "//api/node:identity",
        "//api/node/migrate",
        "//api/node:join",
        "//api/node:node_mark",
        "//api/proto:lightcone",
        "//api/sso",
        "//api/stream",
        "//api/toolkit/base",
        "//api/toolkit/formats",
        "//api/tools/ledger:files",
        "//controlplane/catalog",
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/obs",
        "//dataplane/raft",
        "//dataplane/replica",
        "//dataplane/support",
        "//dataplane/transport",
        "//deploy/bazel/sys:jansson",
        "//storage/raftlog",
        "//tests/sim/disk:sim_log",
        "//tests/sim/disk",
        "//tests/unit/api/sso:signer",
        "//tests/unit/controlplane/catalog:catalog_kit",
        "//tests/unit/txn/apply:apply_fixture",
        "//tests/unit/txn/router:router_world",
        "//txn/command",
        "//txn/crdt",
        "//txn/homes",
        "//txn/interactive",
        "//txn/router",
    ],
)

# Every target with its seeds, changed here and there, and with what failed once.
lightcone_cc_test(
    name = "replay",
    srcs = ["fuzz_main.c"],
    args = ["tests/fuzz/" + file for file in glob(["found/**"])],
    data = glob(["found/**"]),
    deps = [
        ":targets",
        "//dataplane/base",
        "//dataplane/obs",
    ],
)

# libFuzzer's program, by --config=fuzz only: tests/fuzz/run.
cc_binary(
    name = "fuzz",
    testonly = True,
    srcs = ["fuzz_libfuzzer.c"],
    linkopts = ["-fsanitize=fuzzer"],
    tags = ["manual"],
    deps = [
        ":targets",
        "//dataplane/obs",
    ],
)

script_test(
    name = "fuzz_test",
    src = "run",
    args = [
        "--program bazel-bin/tests/fuzz/fuzz",
        "--jobs 1",
    ],
    data = [":fuzz"] + glob(["found/**"]),
    shard_count = 4,
    tags = ["manual"],
)
