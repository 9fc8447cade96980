# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "cert",
    srcs = [
        "cert_ca.c",
        "cert_fetch.c",
        "cert_file.c",
        "cert_info.c",
        "cert_internal.h",
        "cert_issue.c",
        "cert_make.c",
        "cert_read.c",
    ],
    hdrs = ["cert.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/tls",
        "//dataplane/tls:name",
        "//deploy/bazel/sys:openssl",
    ],
)
