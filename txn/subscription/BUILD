# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "subscription",
    srcs = [
        "subscription.c",
        "subscription_answers.c",
        "subscription_answers.h",
        "subscription_held.c",
        "subscription_internal.h",
    ],
    hdrs = ["subscription.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//txn/command",
        "//txn/gateway",
        "//txn/router",
    ],
)
