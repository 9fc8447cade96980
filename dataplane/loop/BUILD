# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "loop",
    srcs = [
        "clock.c",
        "loop.c",
        "mailbox.c",
        "pool.c",
        "thread.c",
        "worker.c",
    ],
    hdrs = [
        "clock.h",
        "loop.h",
        "mailbox.h",
        "pool.h",
        "thread.h",
        "worker.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/base:fair_pool",
        "//dataplane/obs",
        "//dataplane/port",
        "//deploy/bazel/sys:pthread",
        "//deploy/bazel/sys:uv",
    ],
)
