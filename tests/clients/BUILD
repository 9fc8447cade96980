# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_binary")

package(default_visibility = ["//visibility:public"])

# What library_test.py runs against a cluster.
lightcone_cc_binary(
    name = "bank",
    srcs = ["bank.c"],
    deps = [
        "//api/client",
        "//dataplane/base",
        "//deploy/bazel/sys:pthread",
    ],
)

# What tls_client_test.py runs.
lightcone_cc_binary(
    name = "visit",
    srcs = ["visit.c"],
    deps = [
        "//api/client",
        "//dataplane/base",
    ],
)
