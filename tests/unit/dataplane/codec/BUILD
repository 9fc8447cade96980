# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

lightcone_cc_test(
    name = "codec_test",
    srcs = ["codec_test.c"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
    ],
)

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec:json",
    ],
) for name in [
    "json_edit_test",
    "json_number_test",
    "json_scan_test",
]]

lightcone_cc_test(
    name = "json_differential_test",
    srcs = ["json_differential_test.c"],
    deps = [
        "//dataplane/base",
        "//tests/fuzz:json_targets",
    ],
)
