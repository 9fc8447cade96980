# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "name",
    srcs = [
        "tls_name.c",
        "tls_revocation.c",
    ],
    hdrs = ["tls_name.h"],
    visibility = ["//visibility:public"],
    deps = ["//dataplane/base"],
)

lightcone_cc_library(
    name = "openssl_init",
    hdrs = ["openssl_init.h"],
    visibility = ["//visibility:public"],
    deps = ["//deploy/bazel/sys:openssl"],
)

lightcone_cc_library(
    name = "tls",
    srcs = glob(
        ["*.c"],
        exclude = [
            "tls_name.c",
            "tls_revocation.c",
        ],
    ),
    hdrs = glob(
        ["*.h"],
        exclude = [
            "openssl_init.h",
            "tls_name.h",
        ],
    ),
    visibility = ["//visibility:public"],
    deps = [
        ":name",
        ":openssl_init",
        "//dataplane/base",
        "//deploy/bazel/sys:openssl",
        "//deploy/bazel/sys:pthread",
    ],
)
