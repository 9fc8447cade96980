# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "cipher",
    srcs = ["cipher.c"],
    hdrs = ["cipher.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/tls:openssl_init",
        "//deploy/bazel/sys:openssl",
    ],
)
