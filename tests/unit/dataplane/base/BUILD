# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library", "lightcone_cc_test")

lightcone_cc_library(
    name = "death",
    testonly = True,
    srcs = ["death.c"],
    hdrs = ["death.h"],
    deps = ["//dataplane/base"],
)

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = [
        ":death",
        "//dataplane/base",
        "//dataplane/base:fair_pool",
        "//deploy/bazel/sys:pthread",
    ],
) for name in [
    "array_test",
    "assert_test",
    "bytes_test",
    "checksum_test",
    "civil_test",
    "err_test",
    "fair_pool_test",
    "heap_test",
    "mark_test",
    "mem_test",
    "prng_test",
    "status_test",
    "tables_test",
    "units_test",
]]
