# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/shard",
        "//tests/unit/dataplane/base:death",
    ],
) for name in [
    "shard_map_test",
    "shard_test",
]]

lightcone_cc_test(
    name = "shard_text_test",
    srcs = ["shard_text_test.c"],
    deps = ["//dataplane/shard:shard_text"],
)
