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
    srcs = glob(["json_*.c"]),
    hdrs = glob(["json_*.h"]),
    visibility = ["//visibility:public"],
    deps = ["//dataplane/base"],
)
