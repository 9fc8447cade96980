# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "operations",
    srcs = [
        "operations.c",
        "operations_audit.c",
        "operations_balance.c",
        "operations_beat.c",
        "operations_cold.c",
        "operations_deleted.c",
        "operations_driver.c",
        "operations_goal.c",
        "operations_history.c",
        "operations_internal.h",
        "operations_leaders.c",
        "operations_load.c",
        "operations_merge.c",
        "operations_plan.c",
        "operations_preview.c",
        "operations_regions.c",
        "operations_survey.c",
        "operations_why.c",
        "operations_wish.c",
    ],
    hdrs = [
        "operations.h",
        "operations_audit.h",
        "operations_beat.h",
        "operations_history.h",
        "operations_load.h",
        "operations_merge.h",
        "operations_why.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//controlplane/catalog",
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/hlc",
        "//dataplane/shard",
    ],
)
