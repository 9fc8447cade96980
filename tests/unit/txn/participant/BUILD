# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

package(default_visibility = ["//tests/mutants:__pkg__"])

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = [
        "//dataplane/base",
        "//dataplane/replica",
        "//tests/lib:fake_jobs",
        "//tests/unit/txn/router:router_world",
        "//txn/command",
        "//txn/crdt",
        "//txn/participant",
    ],
) for name in [
    "participant_claim_test",
    "participant_claims_test",
    "participant_entry_size_test",
    "participant_expiry_test",
    "participant_follower_test",
    "participant_handoff_test",
    "participant_job_test",
    "participant_latch_test",
    "participant_locks_test",
    "participant_merge_test",
    "participant_pass_test",
    "participant_room_test",
    "participant_pools_test",
    "participant_versions_test",
    "participant_window_test",
]]

lightcone_cc_test(
    name = "participant_split_test",
    srcs = ["participant_split_test.c"],
    deps = [
        "//tests/unit/txn/router:router_world",
        "//txn/gateway",
    ],
)
