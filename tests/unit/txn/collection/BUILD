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
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":collection_fixture",
        "//dataplane/base",
    ],
) for name in [
    "collection_cache_test",
    "collection_guard_test",
    "collection_write_test",
]]

lightcone_cc_library(
    name = "collection_pages",
    testonly = True,
    srcs = ["collection_pages.c"],
    hdrs = ["collection_pages.h"],
    deps = [
        ":collection_fixture",
        "//txn/collection",
    ],
)

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = [
        ":collection_pages",
        "//txn/command",
    ],
) for name in [
    "collection_change_test",
    "collection_find_test",
]]
