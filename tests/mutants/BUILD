# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "COPTS")
load("//tests/harness:defs.bzl", "script_test")

cc_binary(
    name = "one_case.so",
    testonly = True,
    srcs = ["one_case.c"],
    copts = COPTS,
    linkshared = True,
    deps = ["//deploy/bazel/sys:cmocka"],
)

RUNNER = [
    "check.py",
    "runs.py",
    "table.py",
    ":one_case.so",
]

# The table, and the programs that it names.
TABLE = [
    "table.txt",
    "//dataplane/base:mutant.h",
    "//tests/data/raft:scripts",
    "//tests/e2e:backup_contents_test.py",
    "//tests/e2e:backup_store_test.py",
    "//tests/e2e:backup_test.py",
    "//tests/e2e:fence_test.py",
    "//tests/e2e:regions_test.py",
    "//tests/e2e:replace_test.py",
    "//tests/harness",
    "//tests/libraries:admin_failover_test.py",
    "//tests/libraries:fixtures",
    "//tests/sim:confirmed_time_test",
    "//tests/sim:fence_test",
    "//tests/sim:fleet_test",
    "//tests/unit/api/cli:backup_format_test",
    "//tests/unit/api/client:liveness_test",
    "//tests/unit/api/node:identity_test",
    "//tests/unit/api/node:node_origin_test",
    "//tests/unit/api/node:node_split_test",
    "//tests/unit/api/node:node_version_test",
    "//tests/unit/api/node:node_watchdog_test",
    "//tests/unit/controlplane/catalog:catalog_machine_test",
    "//tests/unit/controlplane/catalog:catalog_keyspace_test",
    "//tests/unit/controlplane/catalog:catalog_removal_test",
    "//tests/unit/controlplane/operations:operations_nodes_test",
    "//tests/unit/controlplane/operations:operations_placement_test",
    "//tests/unit/dataplane/hlc:hlc_test",
    "//tests/unit/dataplane/raft:raft_distance_test",
    "//tests/unit/dataplane/raft:raft_message_test",
    "//tests/unit/dataplane/raft:raft_script_test",
    "//tests/unit/dataplane/replica:replica_brake_test",
    "//tests/unit/dataplane/replica:replica_debt_test",
    "//tests/unit/dataplane/replica:replica_digest_test",
    "//tests/unit/dataplane/replica:replica_link_test",
    "//tests/unit/dataplane/replica:replica_members_test",
    "//tests/unit/dataplane/replica:replica_snapshot_test",
    "//tests/unit/dataplane/replica:replica_stage_test",
    "//tests/unit/dataplane/replica:replica_state_test",
    "//tests/unit/dataplane/replica:replica_test",
    "//tests/unit/dataplane/support:support_duration_test",
    "//tests/unit/dataplane/support:support_test",
    "//tests/unit/storage/mvcc:mvcc_gc_test",
    "//tests/unit/storage/raftlog:raftlog_kill_test",
    "//tests/unit/storage/raftlog:raftlog_test",
    "//tests/unit/storage/snapshot:snapshot_stage_test",
    "//tests/unit/storage/snapshot:snapshot_test",
    "//tests/unit/txn/apply:apply_effect_test",
    "//tests/unit/txn/apply:apply_expiry_test",
    "//tests/unit/txn/apply:apply_journal_test",
    "//tests/unit/txn/apply:apply_name_test",
    "//tests/unit/txn/apply:apply_range_test",
    "//tests/unit/txn/apply:apply_replay_test",
    "//tests/unit/txn/apply:apply_retain_test",
    "//tests/unit/txn/apply:apply_snapshot_test",
    "//tests/unit/txn/apply:apply_test",
    "//tests/unit/txn/apply:apply_txn_test",
    "//tests/unit/txn/command:command_expiry_test",
    "//tests/unit/txn/coordinator:coordinator_test",
    "//tests/unit/txn/dispatch:dispatch_test",
    "//tests/unit/txn/gateway:gateway_expiry_test",
    "//tests/unit/txn/gateway:gateway_range_test",
    "//tests/unit/txn/gateway:gateway_test",
    "//tests/unit/txn/participant:participant_claim_test",
    "//tests/unit/txn/participant:participant_expiry_test",
    "//tests/unit/txn/participant:participant_follower_test",
    "//tests/unit/txn/participant:participant_job_test",
    "//tests/unit/txn/participant:participant_locks_test",
    "//tests/unit/txn/participant:participant_merge_test",
    "//tests/unit/txn/participant:participant_split_test",
    "//tests/unit/txn/waitroom:waitroom_test",
    "//tests/unit/txn/watch:watch_test",
]

script_test(
    name = "seeds_test",
    src = "check.py",
    data = RUNNER + TABLE + ["//tests/sim"],
    shard_count = 3,
    tags = ["full"],
)

script_test(
    name = "directed_test",
    src = "check.py",
    args = ["--directed"],
    data = RUNNER + TABLE,
)

script_test(
    name = "runner_test",
    src = "runner_test.py",
    data = RUNNER + [
        "search.py",
        "//tests/unit/dataplane/hlc:hlc_test",
    ],
)
