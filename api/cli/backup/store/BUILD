# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "store",
    srcs = glob(["*.c"]),
    hdrs = glob(["*.h"]),
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/base",
        "//api/cli/formats",
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/hlc",
        "//deploy/bazel/sys:curl",
        "//deploy/bazel/sys:expat",
        "//deploy/bazel/sys:jansson",
        "//deploy/bazel/sys:openssl",
    ],
)
