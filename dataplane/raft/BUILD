# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "raft",
    srcs = glob(["*.c"]),
    # The internal header is for the unit tests of the log ring, the window and the quorum arithmetic.
    hdrs = glob(["*.h"]),
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/port",
        "//dataplane/shard",
        "//dataplane/support",
    ],
)
