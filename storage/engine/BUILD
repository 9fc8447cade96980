# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

# The interface alone: what mvcc, raftlog and everything above them depend on.
lightcone_cc_library(
    name = "engine",
    srcs = [
        "engine.c",
        "engine_fault.c",
        "engine_view.c",
    ],
    hdrs = [
        "engine.h",
        "engine_fault.h",
        "engine_view.h",
    ],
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
    name = "skip_cache",
    srcs = [
        "skip_cache.c",
        "skip_cache_cursor.c",
        "skip_cache_internal.h",
    ],
    hdrs = ["skip_cache.h"],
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
    srcs = [
        "id_bounds.c",
        "id_bounds.h",
        "write_buffer.c",
        "write_buffer_batch.c",
        "write_buffer_cursor.c",
        "write_buffer_internal.h",
        "write_buffer_invariants.c",
        "write_table.c",
        "write_table.h",
    ],
    hdrs = ["write_buffer.h"],
    visibility = ["//visibility:public"],
    deps = [
        ":engine",
        "//dataplane/base",
    ],
)

lightcone_cc_library(
    name = "rocksdb_engine",
    srcs = [
        "rocksdb_batch.c",
        "rocksdb_cursor.c",
        "rocksdb_engine.c",
        "rocksdb_filter.c",
        "rocksdb_internal.h",
        "rocksdb_io.c",
        "rocksdb_io.h",
        "rocksdb_open.c",
        "rocksdb_ranges.c",
        "rocksdb_rewrite.c",
        "rocksdb_space.c",
        "rocksdb_space.h",
        "rocksdb_wal.c",
    ],
    hdrs = [
        "rocksdb_engine.h",
        "rocksdb_rewrite.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        ":ballast",
        ":engine",
        "//dataplane/base",
        "//dataplane/loop",
        "//deploy/bazel/sys:rocksdb",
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
