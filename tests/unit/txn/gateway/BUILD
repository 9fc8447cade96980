# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library", "lightcone_cc_test")

package(default_visibility = ["//tests/mutants:__pkg__"])

# Defines router_start and router_cancel in place of the router's.
lightcone_cc_library(
    name = "gateway_world",
    testonly = True,
    srcs = ["gateway_world.c"],
    hdrs = ["gateway_world.h"],
    deps = [
        "//dataplane/base",
        "//dataplane/shard",
        "//deploy/bazel/sys:cmocka",
        "//txn/command",
        "//txn/gateway",
    ],
)

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = [
        ":gateway_world",
        "//dataplane/base",
        "//dataplane/shard",
        "//txn/command",
        "//txn/gateway",
    ],
) for name in [
    "gateway_batch_test",
    "gateway_claim_test",
    "gateway_count_test",
    "gateway_cutoff_test",
    "gateway_expiry_test",
    "gateway_forget_test",
    "gateway_full_test",
    "gateway_memory_test",
    "gateway_overload_test",
    "gateway_partial_test",
    "gateway_queue_test",
    "gateway_range_test",
    "gateway_rate_test",
    "gateway_read_test",
    "gateway_settle_test",
    "gateway_split_test",
    "gateway_story_test",
    "gateway_test",
    "gateway_traced_test",
]]

# Defines router_start and router_cancel of its own.
lightcone_cc_test(
    name = "gateway_race_test",
    srcs = ["gateway_race_test.c"],
    deps = [
        "//dataplane/base",
        "//dataplane/shard",
        "//txn/command",
        "//txn/gateway",
    ],
)
