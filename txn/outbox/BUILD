# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "outbox",
    srcs = glob(["*.c"]),
    hdrs = glob(["*.h"]),
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//storage/engine",
        "//storage/engine:miss_cache",
        "//storage/mvcc",
        "//txn/command",
    ],
)
