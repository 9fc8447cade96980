# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "staging",
    srcs = glob(["*.c"]),
    hdrs = [
        "backup_scope.h",
        "backup_staging.h",
    ],
    visibility = ["//api/tools:users"],
    deps = [
        "//api/client",
        "//api/toolkit/base",
        "//api/toolkit/formats",
        "//api/toolkit/session",
        "//api/tools/backup/format",
        "//api/tools/backup/live",
        "//dataplane/base:lock_value",
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//txn/command",
    ],
)
