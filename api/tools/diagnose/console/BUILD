# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")
load("//deploy/bazel:embed.bzl", "lightcone_embedded_files")

lightcone_embedded_files(
    name = "console_files",
    srcs = [":page_files"],
)

lightcone_cc_library(
    name = "console",
    srcs = ["console.c"],
    hdrs = ["console.h"],
    visibility = ["//api/tools:users"],
    deps = [
        ":console_files",
        "//api/http",
        "//dataplane/base",
        "//deploy/bazel/sys:microhttpd",
        "//deploy/bazel/sys:openssl",
    ],
)

filegroup(
    name = "page_files",
    srcs = glob(["page/*"]),
    visibility = ["//tests:__subpackages__"],
)
