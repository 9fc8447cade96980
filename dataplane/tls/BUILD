# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "name",
    srcs = [
        "tls_name.c",
        "tls_revocation.c",
    ],
    hdrs = [
        "tls_name.h",
        "tls_revocation.h",
    ],
    visibility = ["//visibility:public"],
    deps = ["//dataplane/base"],
)

lightcone_cc_library(
    name = "tls",
    srcs = [
        "tls_anchors.c",
        "tls_handshake.c",
        "tls_internal.h",
        "tls_keeper.c",
        "tls_revoked.c",
        "tls_set.c",
    ],
    hdrs = [
        "tls_keeper.h",
        "tls_revoked.h",
        "tls_set.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        ":name",
        "//dataplane/base",
        "//deploy/bazel/sys:openssl",
        "//deploy/bazel/sys:pthread",
    ],
)
