# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library", "lightcone_cc_test")

lightcone_cc_library(
    name = "scratch_dir",
    testonly = True,
    srcs = ["scratch_dir.c"],
    hdrs = ["scratch_dir.h"],
    deps = ["//dataplane/base"],
)

lightcone_cc_library(
    name = "engine_conformance",
    testonly = True,
    srcs = ["engine_conformance.c"],
    hdrs = ["engine_conformance.h"],
    deps = [
        "//dataplane/base",
        "//deploy/bazel/sys:cmocka",
        "//storage/engine",
    ],
)

lightcone_cc_test(
    name = "rocksdb_engine_test",
    size = "medium",
    srcs = ["rocksdb_engine_test.c"],
    waits = True,
    deps = [
        ":engine_conformance",
        ":scratch_dir",
        "//dataplane/base",
        "//deploy/bazel/sys:rocksdb",
        "//storage/engine:rocksdb_engine",
        "//storage/engine:rocksdb_internal",
    ],
)

lightcone_cc_test(
    name = "rocksdb_encryption_test",
    srcs = ["rocksdb_encryption_test.c"],
    waits = True,
    deps = [
        ":scratch_dir",
        "//dataplane/base",
        "//storage/cipher",
        "//storage/engine:rocksdb_engine",
    ],
)

lightcone_cc_test(
    name = "rocksdb_io_test",
    srcs = ["rocksdb_io_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    waits = True,
    deps = [
        ":scratch_dir",
        "//dataplane/base",
        "//deploy/bazel/sys:rocksdb",
        "//storage/engine:rocksdb_engine",
        "//storage/engine:rocksdb_internal",
    ],
)

# A tmpfs cannot be mounted inside the sandbox.
lightcone_cc_test(
    name = "rocksdb_full_disk_test",
    size = "medium",
    srcs = ["rocksdb_full_disk_test.c"],
    tags = ["no-sandbox"],
    deps = [
        ":scratch_dir",
        "//dataplane/base",
        "//storage/engine:rocksdb_engine",
        "//tests/unit/dataplane/base:death",
    ],
)

lightcone_cc_test(
    name = "rocksdb_ranges_test",
    size = "medium",
    srcs = ["rocksdb_ranges_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    waits = True,
    deps = [
        ":scratch_dir",
        "//dataplane/base",
        "//deploy/bazel/sys:rocksdb",
        "//storage/engine:rocksdb_engine",
        "//storage/engine:rocksdb_internal",
    ],
)

lightcone_cc_test(
    name = "rocksdb_formats_test",
    srcs = ["rocksdb_formats_test.c"],
    deps = [
        ":scratch_dir",
        "//dataplane/base",
        "//storage/engine:rocksdb_engine",
    ],
)

lightcone_cc_test(
    name = "rocksdb_space_test",
    srcs = ["rocksdb_space_test.c"],
    deps = [
        ":scratch_dir",
        "//dataplane/base",
        "//deploy/bazel/sys:rocksdb",
        "//storage/engine:rocksdb_engine",
        "//storage/engine:rocksdb_internal",
    ],
)

lightcone_cc_test(
    name = "rocksdb_wal_test",
    size = "medium",
    srcs = ["rocksdb_wal_test.c"],
    waits = True,
    deps = [
        ":scratch_dir",
        "//dataplane/base",
        "//storage/engine:rocksdb_engine",
        "//storage/engine:rocksdb_internal",
    ],
)

lightcone_cc_test(
    name = "sim_engine_test",
    srcs = ["sim_engine_test.c"],
    deps = [
        ":engine_conformance",
        "//dataplane/base",
        "//tests/sim/disk",
    ],
)

lightcone_cc_test(
    name = "id_bounds_test",
    srcs = ["id_bounds_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        "//dataplane/base",
        "//storage/engine:write_buffer",
        "//tests/sim/disk",
    ],
)

lightcone_cc_test(
    name = "write_buffer_test",
    srcs = ["write_buffer_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        "//storage/engine:write_buffer",
        "//tests/sim/disk",
    ],
)

lightcone_cc_test(
    name = "write_buffer_rocksdb_test",
    size = "medium",
    srcs = ["write_buffer_rocksdb_test.c"],
    deps = [
        ":engine_conformance",
        ":scratch_dir",
        "//dataplane/base",
        "//storage/engine:rocksdb_engine",
        "//storage/engine:write_buffer",
    ],
)

lightcone_cc_test(
    name = "miss_cache_test",
    srcs = ["miss_cache_test.c"],
    deps = [
        ":scratch_dir",
        "//dataplane/base",
        "//storage/engine:miss_cache",
        "//storage/engine:rocksdb_engine",
        "//tests/lib:fake_jobs",
        "//tests/sim/disk",
    ],
)
