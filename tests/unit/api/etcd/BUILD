# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

lightcone_cc_test(
    name = "codec_test",
    srcs = ["codec_test.c"],
    deps = [
        "//api/etcd:codec",
        "//api/etcd/core:schema",
    ],
)
