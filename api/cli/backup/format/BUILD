# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "format",
    srcs = [
        "backup_block.c",
        "backup_folder.c",
        "backup_json.c",
        "backup_log.c",
        "backup_log_reader.c",
        "backup_manifest.c",
        "backup_read.c",
        "backup_segment.c",
        "backup_shelf.c",
        "backup_sort.c",
        "backup_write.c",
    ],
    hdrs = [
        "backup_folder.h",
        "backup_json.h",
        "backup_log.h",
        "backup_log_reader.h",
        "backup_manifest.h",
        "backup_object.h",
        "backup_rows.h",
        "backup_segment.h",
        "backup_shelf.h",
        "backup_sort.h",
    ],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/backup/store",
        "//api/cli/base",
        "//api/cli/formats",
        "//api/client",
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/hlc",
        "//deploy/bazel/sys:openssl",
        "//deploy/bazel/sys:zstd",
    ],
)
