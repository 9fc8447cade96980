# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library", "lightcone_cc_test")

package(default_visibility = ["//tests/mutants:__pkg__"])

lightcone_cc_library(
    name = "apply_fixture",
    testonly = True,
    srcs = ["apply_fixture.c"],
    hdrs = ["apply_fixture.h"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//tests/lib:mvcc_checks",
        "//tests/sim/disk",
        "//txn/apply",
        "//txn/command",
    ],
)

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = [
        ":apply_fixture",
        "//dataplane/base",
        "//storage/engine",
        "//storage/mvcc",
        "//storage/snapshot",
        "//tests/lib:fake_jobs",
        "//tests/sim/disk",
        "//tests/unit/dataplane/base:death",
        "//txn/apply",
        "//txn/command",
        "//txn/crdt",
    ],
) for name in [
    "apply_expiry_test",
    "apply_home_test",
    "apply_journal_test",
    "apply_merge_test",
    "apply_name_test",
    "apply_range_test",
    "apply_recent_test",
    "apply_replay_test",
    "apply_snapshot_test",
    "apply_test",
    "apply_txn_replay_test",
    "apply_txn_test",
    "apply_writers_test",
]]

[lightcone_cc_test(
    name = name,
    srcs = [
        "absorb_fixture.c",
        "absorb_fixture.h",
        name + ".c",
    ],
    deps = [
        ":apply_fixture",
        "//tests/lib:fake_jobs",
    ],
) for name in [
    "apply_absorb_test",
    "apply_cutoff_test",
    "apply_flatten_test",
    "apply_receipt_test",
]]

lightcone_cc_test(
    name = "apply_job_test",
    srcs = ["apply_job_test.c"],
    deps = [
        ":apply_fixture",
        "//tests/lib:fake_jobs",
        "//txn/crdt",
    ],
)

lightcone_cc_test(
    name = "apply_stream_test",
    srcs = ["apply_stream_test.c"],
    deps = [
        ":apply_fixture",
        "//tests/lib:fake_jobs",
    ],
)

lightcone_cc_test(
    name = "apply_effect_test",
    srcs = ["apply_effect_test.c"],
    deps = [
        ":apply_fixture",
        "//txn/outbox",
    ],
)

lightcone_cc_test(
    name = "apply_retain_test",
    srcs = ["apply_retain_test.c"],
    deps = [
        ":apply_fixture",
        "//storage/engine:rocksdb_engine",
        "//tests/unit/storage/engine:scratch_dir",
    ],
)

lightcone_cc_test(
    name = "apply_follower_test",
    srcs = ["apply_follower_test.c"],
    deps = [":apply_fixture"],
)

lightcone_cc_test(
    name = "apply_defer_test",
    srcs = ["apply_defer_test.c"],
    deps = [
        ":apply_fixture",
        "//storage/engine:rocksdb_engine",
        "//storage/engine:write_buffer",
        "//tests/lib:fake_jobs",
        "//tests/unit/storage/engine:scratch_dir",
        "//txn/outbox",
    ],
)

lightcone_cc_test(
    name = "apply_sweep_test",
    srcs = ["apply_sweep_test.c"],
    deps = [":apply_fixture"],
)

lightcone_cc_test(
    name = "apply_purge_test",
    srcs = ["apply_purge_test.c"],
    deps = [":apply_fixture"],
)

lightcone_cc_test(
    name = "apply_pinned_test",
    srcs = ["apply_pinned_test.c"],
    deps = [
        ":apply_fixture",
        "//storage/engine:rocksdb_engine",
        "//tests/lib:fake_jobs",
        "//tests/unit/storage/engine:scratch_dir",
    ],
)
