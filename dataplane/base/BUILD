# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

exports_files(
    ["mutant_list.inc"],
    visibility = ["//tests/mutants:__pkg__"],
)

lightcone_cc_library(
    name = "base",
    srcs = [
        "assert.c",
        "bytes.c",
        "checksum.c",
        "civil.c",
        "err.c",
        "heap.c",
        "mark.c",
        "mem.c",
        "mutant.c",
        "mutant_list.inc",
        "prng.c",
        "status.c",
        "units.c",
        "utf8.c",
    ],
    hdrs = [
        "array.h",
        "assert.h",
        "bytes.h",
        "checksum.h",
        "civil.h",
        "cluster_version.h",
        "err.h",
        "heap.h",
        "hex.h",
        "mark.h",
        "mem.h",
        "minmax.h",
        "mutant.h",
        "plural.h",
        "prng.h",
        "release.h",
        "status.h",
        "system_time.h",
        "tables.h",
        "timers.h",
        "units.h",
        "utf8.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//deploy/bazel/sys:uthash",
        "//deploy/bazel/sys:xxhash",
    ],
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

filegroup(
    name = "release_header",
    srcs = ["release.h"],
    visibility = ["//tests:__subpackages__"],
)
