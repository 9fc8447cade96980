# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library", "lightcone_cc_test")

package(default_visibility = ["//tests/mutants:__pkg__"])

lightcone_cc_library(
    name = "catalog_kit",
    testonly = True,
    srcs = ["catalog_kit.c"],
    hdrs = ["catalog_kit.h"],
    deps = [
        "//controlplane/catalog",
        "//dataplane/base",
        "//dataplane/codec",
    ],
)

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = [
        ":catalog_kit",
        "//controlplane/catalog",
        "//dataplane/base",
        "//dataplane/shard",
    ],
) for name in [
    "catalog_access_test",
    "catalog_command_test",
    "catalog_delta_test",
    "catalog_homes_test",
    "catalog_jobs_test",
    "catalog_keyspace_test",
    "catalog_mode_test",
    "catalog_options_test",
    "catalog_range_test",
        "catalog_recover_test",
        "catalog_removal_test",
    "catalog_settings_test",
    "catalog_shard_test",
    "catalog_test",
]]

lightcone_cc_test(
    name = "catalog_machine_test",
    srcs = ["catalog_machine_test.c"],
    deps = [
        ":catalog_kit",
        "//controlplane/catalog",
        "//dataplane/base",
        "//dataplane/port",
        "//storage/engine",
        "//storage/snapshot",
        "//tests/sim/disk",
        "//tests/unit/dataplane/base:death",
    ],
)

lightcone_cc_test(
    name = "catalog_topic_test",
    srcs = ["catalog_topic_test.c"],
    deps = [
        ":catalog_kit",
    ],
)

lightcone_cc_test(
    name = "catalog_access_store_test",
    srcs = ["catalog_access_store_test.c"],
    deps = [
        ":catalog_kit",
        "//controlplane/catalog",
        "//tests/sim/disk",
    ],
)

lightcone_cc_test(
    name = "catalog_epochs_test",
    srcs = ["catalog_epochs_test.c"],
    deps = [
        ":catalog_kit",
        "//controlplane/catalog",
        "//tests/sim/disk",
    ],
)

lightcone_cc_test(
    name = "catalog_merge_test",
    srcs = ["catalog_merge_test.c"],
    deps = [
        ":catalog_kit",
        "//controlplane/catalog",
        "//tests/sim/disk",
    ],
)

lightcone_cc_test(
    name = "catalog_host_test",
    srcs = ["catalog_host_test.c"],
    deps = [
        ":catalog_kit",
        "//controlplane/catalog",
    ],
)
