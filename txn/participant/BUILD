# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "participant",
    srcs = [
        "participant.c",
        "participant_claim.c",
        "participant_claims.c",
        "participant_exec.c",
        "participant_internal.h",
        "participant_latch.c",
        "participant_outbox.c",
        "participant_park.c",
        "participant_propose.c",
        "participant_read.c",
        "participant_rows.c",
        "participant_serve.c",
        "participant_split.c",
        "participant_versions.c",
        "participant_window.c",
    ],
    hdrs = [
        "participant.h",
        "participant_claims.h",
        "participant_latch.h",
        "participant_window.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/port",
        "//dataplane/replica",
        "//dataplane/shard",
        "//txn/apply",
        "//txn/command",
        "//txn/dispatch",
        "//txn/heat",
        "//txn/lock",
        "//txn/story",
        "//txn/trace",
        "//txn/waitroom",
    ],
)
