# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "disk",
    srcs = [
        "sim_engine.c",
        "sim_tree.c",
    ],
    hdrs = [
        "sim_engine.h",
        "sim_tree.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//storage/engine",
    ],
)

lightcone_cc_library(
    name = "sim_log",
    srcs = [
        "sim_dir.c",
        "sim_log.c",
    ],
    hdrs = [
        "sim_dir.h",
        "sim_log.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        ":disk",
        "//dataplane/base",
        "//storage/seglog",
    ],
)
