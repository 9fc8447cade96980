# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_binary")
load("//tests/harness:defs.bzl", "script_test")

lightcone_cc_binary(
    name = "render",
    testonly = True,
    srcs = ["render.c"],
    deps = ["//api/tools/diagnose/timeline"],
)

DATA = [
    "timelines.py",
    ":render",
    "//tests/sim",
]

script_test(
    name = "page_data_test",
    src = "page_data_test.py",
    data = DATA,
)

script_test(
    name = "viewer_test",
    src = "viewer_test.py",
    data = DATA + [
        "//api/cli:lightcone",
        "//tests/cluster/console:browser.py",
    ],
    tags = ["full"],
)
