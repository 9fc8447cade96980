# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "port",
    srcs = ["log_entry.c"],
    hdrs = [
        "env.h",
        "job.h",
        "log_entry.h",
        "log_store.h",
        "state_machine.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/hlc",
        "//dataplane/shard",
    ],
)
