# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library", "lightcone_proto_c")

lightcone_proto_c(
    name = "schema",
    src = "etcd.proto",
    visibility = ["//visibility:public"],
)

lightcone_cc_library(
    name = "call",
    hdrs = ["etcd_call.h"],
    visibility = ["//visibility:public"],
    deps = [
        ":schema",
        "//dataplane/base",
    ],
)
