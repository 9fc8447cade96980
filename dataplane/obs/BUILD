# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "obs",
    srcs = glob(["*.c"]),
    hdrs = glob(["*.h"]),
    visibility = ["//visibility:public"],
    deps = ["//dataplane/base"],
)

exports_files(
    ["metrics_list.h"],
    visibility = ["//tests:__subpackages__"],
)
