# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library", "lightcone_cc_test")

lightcone_cc_library(
    name = "signer",
    testonly = True,
    srcs = ["signer.c"],
    hdrs = ["signer.h"],
    deps = [
        "//dataplane/base",
        "//deploy/bazel/sys:jansson",
        "//deploy/bazel/sys:openssl",
    ],
)

lightcone_cc_test(
    name = "sso_test",
    srcs = ["sso_test.c"],
    deps = [
        ":signer",
        "//api/sso",
        "//dataplane/base",
        "//deploy/bazel/sys:jansson",
        "//deploy/bazel/sys:pthread",
        "//tests/unit/storage/engine:scratch_dir",
    ],
)
