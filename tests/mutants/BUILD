# SPDX-License-Identifier: Apache-2.0
load("@lightcone_rules//:defs.bzl", "cc_binary")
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

TABLE = [
    "table.txt",
    "//dataplane/base:mutant_list.inc",
]

# What the table names.
PROGRAMS = [
    "//tests/data/raft:scripts",
    "//tests/sim:confirmed_time_test",
    "//tests/sim:isolation_test",
    "//tests/sim:corruption_test",
    "//tests/sim:progress_test",
    "//tests/sim:records_test",
    "//tests/sim:outage_reads_test",
    "//tests/sim:missed_range_test",
    "//tests/sim:last_copy_test",
    "//tests/sim:survivors_test",
    "//tests/sim:schema_change_test",
    "//tests/sim:collection_upgrade_test",
    "//tests/sim:shard_merge_test",
    "//tests/sim:strict_test",
    "//tests/sim:tombstones_test",
    "//tests/sim:topic_deletion_test",
    "//tests/unit/api/node:migrate_log_test",
    "//tests/unit/controlplane/node:node_load_test",
    "//tests/unit/controlplane/node:node_split_test",
    "//tests/unit/controlplane/catalog:catalog_machine_test",
    "//tests/unit/controlplane/catalog:catalog_merge_test",
    "//tests/unit/controlplane/catalog:catalog_mode_test",
    "//tests/unit/controlplane/catalog:catalog_topic_test",
    "//tests/unit/controlplane/operations:operations_nodes_test",
    "//tests/unit/dataplane/hlc:hlc_test",
    "//tests/unit/dataplane/raft:raft_message_test",
    "//tests/unit/dataplane/raft:raft_script_test",
    "//tests/unit/dataplane/replica:replica_debt_test",
    "//tests/unit/dataplane/replica:replica_snapshot_test",
    "//tests/unit/dataplane/replica:replica_stage_test",
    "//tests/unit/dataplane/replica:replica_state_test",
    "//tests/unit/dataplane/replica:replica_test",
    "//tests/unit/dataplane/support:support_duration_test",
    "//tests/unit/storage/engine:id_bounds_test",
    "//tests/unit/storage/engine:write_buffer_test",
    "//tests/unit/storage/mvcc:mvcc_gc_test",
    "//tests/unit/storage/raftlog:raftlog_kill_test",
    "//tests/unit/storage/raftlog:raftlog_repair_test",
    "//tests/unit/storage/raftlog:raftlog_test",
    "//tests/unit/storage/seglog:seglog_test",
    "//tests/unit/storage/snapshot:snapshot_stage_test",
    "//tests/unit/storage/snapshot:snapshot_test",
    "//tests/unit/txn/apply:apply_absorb_test",
    "//tests/unit/txn/apply:apply_defer_test",
    "//tests/unit/txn/apply:apply_effect_test",
    "//tests/unit/txn/apply:apply_expiry_test",
    "//tests/unit/txn/apply:apply_flatten_test",
    "//tests/unit/txn/apply:apply_receipt_test",
    "//tests/unit/txn/apply:apply_name_test",
    "//tests/unit/txn/apply:apply_range_test",
    "//tests/unit/txn/apply:apply_recent_test",
    "//tests/unit/txn/apply:apply_replay_test",
    "//tests/unit/txn/apply:apply_retain_test",
    "//tests/unit/txn/apply:apply_snapshot_test",
    "//tests/unit/txn/apply:apply_test",
    "//tests/unit/txn/apply:apply_txn_test",
    "//tests/unit/txn/collection:collection_write_test",
    "//tests/unit/txn/coordinator:coordinator_test",
    "//tests/unit/txn/dispatch:dispatch_test",
    "//tests/unit/txn/gateway:gateway_expiry_test",
    "//tests/unit/txn/gateway:gateway_forget_test",
    "//tests/unit/txn/gateway:gateway_full_test",
    "//tests/unit/txn/gateway:gateway_queue_test",
    "//tests/unit/txn/gateway:gateway_range_test",
    "//tests/unit/txn/gateway:gateway_rate_test",
    "//tests/unit/txn/gateway:gateway_test",
    "//tests/unit/txn/interactive:interactive_use_test",
    "//tests/unit/txn/participant:participant_expiry_test",
    "//tests/unit/txn/participant:participant_follower_test",
    "//tests/unit/txn/participant:participant_job_test",
    "//tests/unit/txn/participant:participant_locks_test",
    "//tests/unit/txn/participant:participant_merge_test",
    "//tests/unit/txn/participant:participant_pass_test",
    "//tests/unit/txn/participant:participant_room_test",
    "//tests/unit/txn/participant:participant_split_test",
]

# Bugs that many seeds expose, so that a survivor points to a weaker simulator rather than bad luck.
CLASSIC = [
    "APPLY_LOCAL",
    "CLOSED_ABOVE_IN_FLIGHT",
    "CLOSED_ABOVE_PREPARED",
    "COMMIT_TS_LOCAL",
    "COMMIT_UNPUBLISHED",
    "CONSUME_BLIND",
    "DECIDED_EARLY",
    "DIGEST_MOVING",
    "GET_WITHOUT_FLOOR",
    "GONE_WHEN_SENT",
    "LOCK_IGNORED",
    "NOT_HEAD",
    "NO_DEDUPE",
    "READ_IGNORES_LOCKS",
    "READ_NOT_VALIDATED",
    "SEND_PREPARED",
    "SERVE_BEFORE_OWN_TERM",
    "SPLIT_PREPARED",
]

script_test(
    name = "simulator_test",
    src = "check.py",
    args = ["--simulate=300"] + CLASSIC,
    data = RUNNER + TABLE + ["//tests/sim"],
    shard_count = 2,
    tags = [
        "full",
        "qualify",
    ],
)

script_test(
    name = "directed_test",
    src = "check.py",
    args = ["--only=mutated"],
    data = RUNNER + TABLE + PROGRAMS,
    shard_count = 2,
)

script_test(
    name = "baselines_test",
    src = "check.py",
    args = ["--only=baseline"],
    data = RUNNER + TABLE + PROGRAMS,
    shard_count = 2,
    tags = ["full"],
)

script_test(
    name = "runner_test",
    src = "runner_test.py",
    data = RUNNER + ["//tests/unit/dataplane/hlc:hlc_test"],
)
