# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

package(default_visibility = ["//tests/mutants:__pkg__"])

lightcone_cc_test(
    name = "snapshot_test",
    srcs = ["snapshot_test.c"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//storage/snapshot",
        "//tests/sim/disk",
    ],
)

lightcone_cc_test(
    name = "snapshot_stage_test",
    srcs = ["snapshot_stage_test.c"],
    deps = [
        "//dataplane/base",
        "//storage/snapshot",
        "//tests/sim/disk",
    ],
)

lightcone_cc_test(
    name = "snapshot_compress_test",
    size = "small",
    srcs = ["snapshot_compress_test.c"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//storage/snapshot",
        "//tests/sim/disk",
    ],
)
