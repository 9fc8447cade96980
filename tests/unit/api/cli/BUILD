# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

lightcone_cc_test(
    name = "cli_test",
    srcs = ["cli_test.c"],
    deps = [
        "//api/cli",
        "//api/toolkit/base",
        "//dataplane/base",
    ],
)

lightcone_cc_test(
    name = "commands_test",
    srcs = ["commands_test.c"],
    deps = [
        "//api/cli",
        "//api/proto:errors",
        "//dataplane/base",
    ],
)

lightcone_cc_test(
    name = "findings_test",
    srcs = ["findings_test.c"],
    deps = ["//api/cli/cluster"],
)

lightcone_cc_test(
    name = "shard_order_test",
    srcs = ["shard_order_test.c"],
    deps = [
        "//api/cli",
        "//api/toolkit/session",
        "//dataplane/base",
    ],
)

lightcone_cc_test(
    name = "statement_test",
    srcs = ["statement_test.c"],
    deps = ["//api/cli/shell"],
)
