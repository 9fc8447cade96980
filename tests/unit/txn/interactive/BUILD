# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

package(default_visibility = ["//tests/mutants:__pkg__"])

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/shard",
        "//txn/command",
        "//txn/interactive",
    ],
) for name in [
    "interactive_model_test",
    "interactive_retry_test",
    "interactive_test",
    "interactive_use_test",
]]
