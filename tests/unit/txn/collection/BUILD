# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library", "lightcone_cc_test")

lightcone_cc_library(
    name = "collection_fixture",
    testonly = True,
    srcs = ["collection_fixture.c"],
    hdrs = ["collection_fixture.h"],
    deps = [
        "//controlplane/catalog",
        "//dataplane/base",
        "//tests/lib:test",
        "//tests/sim:merge_fixture",
        "//txn/collection",
    ],
)

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = [":collection_fixture"],
) for name in [
    "collection_cache_test",
    "collection_guard_test",
    "collection_write_test",
]]
