# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "cert",
    srcs = glob(["*.c"]) + ["cert_internal.h"],
    hdrs = ["cert.h"],
    visibility = ["//api/toolkit:users"],
    deps = [
        "//dataplane/base",
        "//dataplane/tls",
        "//dataplane/tls:name",
        "//deploy/bazel/sys:openssl",
    ],
)
