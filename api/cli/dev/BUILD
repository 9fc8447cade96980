# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "dev",
    srcs = [
        "dev_cluster.c",
        "dev_config.c",
        "dev_ports.c",
        "dev_process.c",
        "dev_region.c",
        "dev_relay.c",
        "dev_run.c",
    ],
    hdrs = [
        "dev_cluster.h",
        "dev_config.h",
        "dev_ports.h",
        "dev_process.h",
        "dev_region.h",
        "dev_relay.h",
    ],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//dataplane/base",
        "//dataplane/hlc",
        "//deploy/bazel/sys:jansson",
    ],
)
