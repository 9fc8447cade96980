# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//txn/command",
    ],
) for name in [
    "command_claim_test",
    "command_collection_test",
    "command_commit_test",
    "command_completion_test",
    "command_expiry_test",
    "command_gate_test",
    "command_id_test",
    "command_merge_test",
    "command_origin_test",
    "command_plain_test",
    "command_read_test",
    "command_spans_test",
    "command_trace_test",
    "command_txn_test",
    "command_versions_test",
]]
