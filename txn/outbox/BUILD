# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "outbox",
    srcs = [
        "outbox_index.c",
        "outbox_page.c",
        "outbox_record.c",
        "outbox_walk.c",
    ],
    hdrs = [
        "outbox.h",
        "outbox_index.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//storage/engine",
        "//storage/mvcc",
        "//txn/command",
    ],
)
