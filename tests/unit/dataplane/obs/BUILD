# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = [
        "//dataplane/base",
        "//dataplane/obs",
        "//deploy/bazel/sys:pthread",
        "//tests/unit/dataplane/base:death",
    ],
) for name in [
    "histogram_test",
    "log_flow_test",
    "log_test",
    "metrics_test",
]]
