# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "codec",
    srcs = ["codec.c"],
    hdrs = ["codec.h"],
    visibility = ["//visibility:public"],
    deps = ["//dataplane/base"],
)

lightcone_cc_library(
    name = "tuple",
    srcs = ["tuple.c"],
    hdrs = ["tuple.h"],
    visibility = ["//visibility:public"],
    deps = ["//dataplane/base"],
)

lightcone_cc_library(
    name = "json",
    srcs = glob(["json_*.c"]) + ["json_internal.h"],
    hdrs = [
        "json_edit.h",
        "json_number.h",
        "json_scan.h",
    ],
    visibility = ["//visibility:public"],
    deps = ["//dataplane/base"],
)
