# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

lightcone_cc_test(
    name = "cipher_test",
    srcs = ["cipher_test.c"],
    deps = [
        "//dataplane/base",
        "//deploy/bazel/sys:openssl",
        "//storage/cipher",
    ],
)
