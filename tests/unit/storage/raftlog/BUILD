# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library", "lightcone_cc_test")

package(default_visibility = ["//tests/mutants:__pkg__"])

lightcone_cc_library(
    name = "raftlog_fixture",
    testonly = True,
    srcs = ["raftlog_fixture.c"],
    hdrs = ["raftlog_fixture.h"],
    deps = [
        "//dataplane/base",
        "//deploy/bazel/sys:cmocka",
        "//storage/raftlog",
        "//tests/sim/disk",
    ],
)

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = [
        ":raftlog_fixture",
        "//dataplane/base",
        "//storage/raftlog",
        "//tests/lib:fake_jobs",
        "//tests/sim/disk",
        "//tests/unit/dataplane/base:death",
    ],
) for name in [
    "raftlog_load_test",
    "raftlog_marks_test",
    "raftlog_recover_test",
    "raftlog_test",
]]

lightcone_cc_test(
    name = "raftlog_kill_test",
    size = "medium",
    srcs = ["raftlog_kill_test.c"],
    deps = [
        "//dataplane/base",
        "//storage/engine:rocksdb_engine",
        "//storage/raftlog",
        "//tests/unit/storage/engine:scratch_dir",
    ],
)

lightcone_cc_test(
    name = "raftlog_repair_test",
    srcs = ["raftlog_repair_test.c"],
    deps = [
        ":raftlog_fixture",
        "//dataplane/obs",
        "//tests/sim/disk",
        "//tests/sim/disk:sim_log",
    ],
)
