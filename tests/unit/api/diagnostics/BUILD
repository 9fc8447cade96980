# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

lightcone_cc_test(
    name = "retained_log_test",
    srcs = ["retained_log_test.c"],
    deps = [
        "//api/diagnostics:retained_log",
        "//tests/unit/storage/engine:scratch_dir",
    ],
)
