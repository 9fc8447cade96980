# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "lock",
    srcs = glob(["*.c"]),
    hdrs = glob(["*.h"]),
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/base:fair_pool",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//txn/command",
    ],
)
