# SPDX-License-Identifier: Apache-2.0
load("@lightcone_rules//:defs.bzl", "cc_library")
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

# The interface alone: what mvcc, raftlog and everything above them depend on.
lightcone_cc_library(
    name = "engine",
    srcs = glob(["engine*.c"]),
    hdrs = glob(["engine*.h"]),
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/obs",
    ],
)

lightcone_cc_library(
    name = "ballast",
    srcs = ["ballast.c"],
    hdrs = ["ballast.h"],
    visibility = ["//visibility:public"],
    deps = ["//dataplane/base"],
)

lightcone_cc_library(
    name = "miss_cache",
    srcs = glob(["miss_cache*.c"]) + ["miss_cache_internal.h"],
    hdrs = ["miss_cache.h"],
    visibility = ["//visibility:public"],
    deps = [
        ":engine",
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/port",
    ],
)

lightcone_cc_library(
    name = "write_buffer",
    srcs = glob(["write_*.c"]) + [
        "id_bounds.c",
        "write_buffer_internal.h",
    ],
    hdrs = ["write_buffer.h"],
    visibility = ["//visibility:public"],
    deps = [
        ":engine",
        "//dataplane/base",
    ],
)

# RocksDB 11 needs C++20. UBSan's checks of C++ need a runtime that a C program does not link.
cc_library(
    name = "rocksdb_env",
    srcs = ["rocksdb_env.cc"],
    hdrs = ["rocksdb_env.h"],
    copts = [
        "-std=c++20",
        "-Wall",
        "-Wextra",
        "-fno-sanitize=undefined",
    ],
    linkopts = ["-lstdc++"],
    linkstatic = True,
    deps = [
        "//deploy/bazel/sys:rocksdb",
        "//storage/cipher",
    ],
)

lightcone_cc_library(
    name = "rocksdb_engine",
    srcs = glob(["rocksdb_*.c"]) + [
        "rocksdb_internal.h",
        "rocksdb_space.h",
    ],
    hdrs = [
        "rocksdb_engine.h",
        "rocksdb_rewrite.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        ":ballast",
        ":engine",
        ":rocksdb_env",
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/loop",
        "//deploy/bazel/sys:rocksdb",
        "//storage/cipher",
    ],
)

# For tests alone.
cc_library(
    name = "rocksdb_internal",
    testonly = True,
    hdrs = [
        "rocksdb_internal.h",
        "rocksdb_space.h",
    ],
    visibility = ["//tests:__subpackages__"],
    deps = [":rocksdb_engine"],
)
