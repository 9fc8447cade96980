# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

lightcone_cc_test(
    name = "tls_set_test",
    srcs = ["tls_set_test.c"],
    deps = [
        "//dataplane/tls",
        "//deploy/bazel/sys:openssl",
        "//tests/unit/dataplane/base:death",
    ],
)
