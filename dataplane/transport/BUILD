# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "transport",
    srcs = glob(["*.c"]),
    # The internal header is for the unit test of the dial backoff.
    hdrs = glob(["*.h"]),
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/loop",
        "//dataplane/obs",
        "//dataplane/port",
        "//dataplane/shard",
        "//dataplane/tls",
        "//deploy/bazel/sys:openssl",
        "//deploy/bazel/sys:pthread",
        "//deploy/bazel/sys:uv",
    ],
)
