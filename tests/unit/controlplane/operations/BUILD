# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library", "lightcone_cc_test")

package(default_visibility = ["//tests/mutants:__pkg__"])

lightcone_cc_library(
    name = "operations_world",
    testonly = True,
    srcs = ["operations_world.c"],
    hdrs = ["operations_world.h"],
    deps = [
        "//controlplane/catalog",
        "//controlplane/operations",
        "//dataplane/base",
        "//tests/unit/controlplane/catalog:catalog_kit",
    ],
)

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = [":operations_world"],
) for name in [
    "operations_affinity_test",
    "operations_balance_test",
    "operations_hosts_test",
    "operations_load_test",
    "operations_nodes_test",
    "operations_merge_test",
    "operations_placement_test",
    "operations_readers_test",
    "operations_strict_test",
]]
