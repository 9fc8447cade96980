# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

package(default_visibility = ["//tests/mutants:__pkg__"])

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = [
        "//dataplane/base",
        "//txn/coordinator",
    ],
) for name in [
    "coordinator_race_test",
    "coordinator_test",
]]
