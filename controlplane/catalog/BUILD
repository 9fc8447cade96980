# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "catalog",
    srcs = [
        "catalog.c",
        "catalog_access.c",
        "catalog_access_change.c",
        "catalog_apply.c",
        "catalog_command.c",
        "catalog_delta.c",
        "catalog_internal.h",
        "catalog_keyspace.c",
        "catalog_machine.c",
        "catalog_object.c",
        "catalog_policy.c",
        "catalog_range.c",
        "catalog_rebuild.c",
        "catalog_recover.c",
        "catalog_removal.c",
        "catalog_settings.c",
        "catalog_shard.c",
        "catalog_state.c",
        "catalog_steer.c",
        "catalog_topic.c",
    ],
    hdrs = [
        "catalog.h",
        "catalog_access.h",
        "catalog_access_change.h",
        "catalog_orders.h",
        "catalog_range.h",
        "catalog_rebuild.h",
        "catalog_recover.h",
        "catalog_removal.h",
        "catalog_settings.h",
        "catalog_topic.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//controlplane/placement",
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/port",
        "//dataplane/shard",
        "//dataplane/tls:name",
        "//storage/engine",
        "//storage/snapshot",
        "//txn/command",
    ],
)

exports_files(
    ["catalog_settings.c"],
    visibility = ["//tests:__subpackages__"],
)
