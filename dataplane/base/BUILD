# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library", "lightcone_commit_source")

exports_files(
    ["mutant_list.inc"],
    visibility = ["//tests/mutants:__pkg__"],
)

lightcone_cc_library(
    name = "base",
    srcs = glob(
        [
            "*.c",
            "*.inc",
        ],
        exclude = ["fair_pool.c"],
    ),
    hdrs = glob(
        ["*.h"],
        exclude = [
            "fair_pool.h",
            "lock_value.h",
            "memory_shares.h",
        ],
    ),
    visibility = ["//visibility:public"],
    deps = [
        "//deploy/bazel/sys:isal",
        "//deploy/bazel/sys:xxhash",
    ],
)

lightcone_cc_library(
    name = "lock_value",
    hdrs = ["lock_value.h"],
    visibility = ["//visibility:public"],
    deps = [":base"],
)

lightcone_cc_library(
    name = "memory_shares",
    hdrs = ["memory_shares.h"],
    visibility = ["//visibility:public"],
)

lightcone_cc_library(
    name = "fair_pool",
    srcs = ["fair_pool.c"],
    hdrs = ["fair_pool.h"],
    visibility = ["//visibility:public"],
    deps = [":base"],
)

lightcone_commit_source(name = "commit_source")

lightcone_cc_library(
    name = "commit",
    srcs = [":commit_source"],
    visibility = ["//api:__subpackages__"],
)

filegroup(
    name = "release_header",
    srcs = ["release.h"],
    visibility = ["//tests:__subpackages__"],
)
