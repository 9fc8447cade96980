# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "redact",
    srcs = [
        "allowlist.c",
        "allowlist.h",
        "redact_message.c",
        "redact_text.c",
    ],
    hdrs = ["redact.h"],
    visibility = ["//api/cli:__pkg__"],
    deps = [
        "//api/cli/base",
        "//api/proto:lightcone",
        "//dataplane/base",
        "//deploy/bazel/sys:jansson",
        "//deploy/bazel/sys:openssl",
    ],
)

lightcone_cc_library(
    name = "bundle",
    srcs = [
        "archive.c",
        "bundle.c",
    ],
    hdrs = [
        "archive.h",
        "bundle.h",
    ],
    visibility = ["//api/cli:__pkg__"],
    deps = [
        ":redact",
        "//api/cli/base",
        "//api/cli/formats",
        "//api/cli/report",
        "//dataplane/base",
        "//deploy/bazel/sys:z",
    ],
)
