# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "formats",
    srcs = [
        "csv.c",
        "digest.c",
        "input.c",
        "journal.c",
        "keyset.c",
        "lines.c",
        "output.c",
        "rows.c",
        "rows_debian.c",
        "rows_file.c",
        "rows_internal.h",
        "rows_json.c",
        "rows_table.c",
        "sample.c",
        "secrets.c",
    ],
    hdrs = [
        "csv.h",
        "digest.h",
        "input.h",
        "journal.h",
        "keyset.h",
        "lines.h",
        "output.h",
        "rows.h",
        "rows_file.h",
        "sample.h",
        "secrets.h",
    ],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/base",
        "//dataplane/base",
        "//deploy/bazel/sys:z",
    ],
)
