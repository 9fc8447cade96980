# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_binary")

lightcone_cc_binary(
    name = "driver_c",
    srcs = ["driver.c"],
    deps = [
        "//api/client/public",
        "//deploy/bazel/sys:jansson",
        "//deploy/bazel/sys:pthread",
    ],
)

filegroup(
    name = "go",
    srcs = [
        "build_go",
        "driver.go",
        "with_go",
    ],
    visibility = ["//tests:__subpackages__"],
)
