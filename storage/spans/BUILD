# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "spans",
    srcs = [
        "span_set.c",
        "spans.c",
        "spans_engine.c",
        "spans_internal.h",
    ],
    hdrs = [
        "span_set.h",
        "spans.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/hlc",
        "//storage/engine",
    ],
)
