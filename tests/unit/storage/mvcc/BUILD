# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

package(default_visibility = ["//tests/mutants:__pkg__"])

lightcone_cc_test(
    name = "mvcc_test",
    srcs = ["mvcc_test.c"],
    deps = [
        "//dataplane/base",
        "//storage/engine:rocksdb_engine",
        "//storage/mvcc",
        "//tests/sim/disk",
        "//tests/unit/storage/engine:scratch_dir",
    ],
)

lightcone_cc_test(
    name = "mvcc_above_test",
    srcs = ["mvcc_above_test.c"],
    deps = [
        "//dataplane/base",
        "//storage/mvcc",
        "//tests/sim/disk",
    ],
)

lightcone_cc_test(
    name = "mvcc_gc_test",
    srcs = ["mvcc_gc_test.c"],
    deps = [
        "//storage/mvcc",
        "//tests/sim/disk",
    ],
)

lightcone_cc_test(
    name = "mvcc_skip_test",
    srcs = ["mvcc_skip_test.c"],
    deps = [
        "//dataplane/base",
        "//storage/engine",
        "//storage/engine:rocksdb_engine",
        "//storage/engine:write_buffer",
        "//storage/mvcc",
        "//tests/lib:mvcc_checks",
        "//tests/sim/disk",
        "//tests/unit/storage/engine:scratch_dir",
    ],
)
