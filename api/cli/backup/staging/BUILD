# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "staging",
    srcs = glob(["*.c"]),
    hdrs = [
        "backup_scope.h",
        "backup_staging.h",
    ],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/backup/format",
        "//api/cli/backup/live",
        "//api/cli/base",
        "//api/cli/formats",
        "//api/cli/session",
        "//api/client",
        "//dataplane/base",
        "//dataplane/base:lock_value",
        "//dataplane/codec",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//txn/command",
    ],
)
