# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "dev",
    srcs = glob(["*.c"]),
    hdrs = glob(["*.h"]),
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/toolkit/base",
        "//api/toolkit/cert",
        "//api/toolkit/dev",
        "//api/toolkit/formats",
        "//api/toolkit/session",
        "//api/tools/etcd",
    ],
)
