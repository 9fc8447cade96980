# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "sso",
    srcs = glob([
        "*.c",
        "*_internal.h",
    ]),
    hdrs = [
        "jose.h",
        "provider.h",
        "sso.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//controlplane/catalog",
        "//dataplane/base",
        "//dataplane/loop",
        "//dataplane/obs",
        "//dataplane/tls:name",
        "//deploy/bazel/sys:jansson",
        "//deploy/bazel/sys:openssl",
        "//deploy/bazel/sys:pthread",
        "//deploy/bazel/sys:yaml",
    ],
)
