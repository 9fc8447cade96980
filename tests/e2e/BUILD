# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_binary")
load("//tests/harness:defs.bzl", "cluster_test")

package(default_visibility = ["//tests/harness:__pkg__"])

# What tls_client_test.py runs.
lightcone_cc_binary(
    name = "visit",
    srcs = ["visit.c"],
    deps = [
        "//api/client",
        "//dataplane/base",
    ],
)

lightcone_cc_binary(
    name = "partial_get",
    srcs = ["partial_get.c"],
    deps = ["//api/client"],
)

lightcone_cc_binary(
    name = "lock_waiter",
    srcs = ["lock_waiter.c"],
    deps = ["//api/client"],
)

lightcone_cc_binary(
    name = "homes_client",
    srcs = ["homes_client.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        "//api/client",
        "//dataplane/base",
    ],
)

# What a test reads besides the harness.
DATA = {
    "backup_catalog_test": ["//tests/upgrade:clock_shim.so"],
    "backup_s3_test": ["backup_store_test.py"],
    "boot_clock_test": ["//tests/upgrade:clock_shim.so"],
    "corruption_test": ["//:docs/how-to/corruption.md"],
    "counter_test": ["//:docs/how-to/counters.md"],
    "distance_test": ["//tests/bench:load"],
    "drill_test": ["//:docs/how-to/disaster-recovery.md"],
    "erasure_test": ["//:docs/how-to/erase-personal-data.md"],
    "everyday_test": ["//:docs/how-to/use-the-cli.md"],
    "expiry_command_test": ["//:docs/how-to/ttl.md"],
    "found_test": [
        "//:docs/how-to/backup.md",
        "//:docs/how-to/deploy.md",
        "//:docs/how-to/placement.md",
        "//:docs/how-to/troubleshooting.md",
    ],
    "load_balancers_test": ["//:docs/how-to/deploy.md"],
    "lock_faults_test": ["//tests/libraries:fixtures"],
    "homes_data_test": [":homes_client"],
    "lock_test": ["//:docs/how-to/locks.md"],
    "lock_wait_test": [":lock_waiter"],
    "machines_test": ["//deploy:units"],
    "outbox_test": ["//tests/bench:load"],
    "partial_test": [":partial_get"],
    "queue_test": [":visit"],
    "report_test": ["//tests/upgrade:clock_shim.so"],
    "survivor_test": ["//tests/upgrade:clock_shim.so"],
    "tls_client_test": [":visit"],
    "tuples_test": ["//tests/libraries:fixtures"],
    "tutorial_test": [
        "//:README.md",
        "//:docs/tutorial/getting-started.md",
        "//deploy:quickstart",
    ],
    "url_test": ["//tests/libraries:fixtures"],
    "users_test": ["//:docs/how-to/access-control.md"],
}

TAGS = {
    "quota_test": ["full"],
    "backup_minio_test": ["full"],
    "backup_s3_test": ["full"],
    "cold_test": ["full"],
    "stale_catalog_test": ["full"],
    "thin_streams_test": ["full"],
    "debt_test": ["full"],
    "dev_distance_test": ["full"],
    "homes_backup_test": ["full"],
    "homes_restore_test": ["full"],
    "hot_shards_test": ["full"],
    "leader_hints_test": ["full"],
    "disk_test": ["full"],
    "distance_test": ["full"],
    "read_replicas_test": ["full"],
    "request_memory_test": ["full"],
    "report_test": ["cpu:3"],  # a starved node is a fault too
    "drill_test": ["full"],
    "entry_memory_test": ["full"],
    "erasure_test": ["full"],
    "examples_test": ["full"],
    "hostile_test": ["full"],
    "load_balancers_test": ["full"],
    "lock_faults_test": ["full"],
    "machines_test": ["full"],
    "corruption_test": ["full"],
    "log_segments_test": ["full"],
    "merge_faults_test": ["full"],
    "merge_operations_test": ["full"],
}

# The cases of the other files that only --full runs.
SLOW = {
    "admin_faults_test": ["FaultTest"],
    "debug_bundle_test": [
        "OutageTest",
        "PrivacyTest",
    ],
    "fan_out_test": ["OtherClusterTest"],
    "keyspace_modes_test": [
        "ClusterTest",
        "ConversionTest",
        "InterruptionTest",
    ],
    "found_test": ["PauseTest"],
    "hello_test": ["StartTest.test_an_admin_change_in_doubt_must_not_be_resent"],
    "node_log_test": ["FaultTest"],
    "backup_catalog_test": [
        "AlertTest.test_the_lag_outlasts_the_pin",
        "ExpiryTest",
        "FollowerTest",
        "GrantsTest",
        "RegionTest",
        "SharedDirectoryTest",
        "UnobservedTest",
        "Version11Test",
    ],
    "ledger_test": [
        "EventTest",
        "HomeTest",
        "RecoveryTest",
    ],
    "backup_follow_test": [
        "ChainTest",
        "ClockTest",
        "RecoveryTest",
        "ResetTest",
    ],
    "backup_test": ["BackupTest.test_no_transaction_is_saved_in_half_while_nodes_die_and_shards_split"],
    "delete_test": ["DeleteTest.test_space_returns_on_every_node_and_no_neighbour_notices"],
    "homes_admin_test": [
        "CrashTest",
        "GrantTest",
        "LossTest",
        "MembershipTest",
        "OpeningTest",
        "SettingsTest.test_homes_are_renamed_deleted_and_restored_together",
        "SettingsTest.test_unsupported_settings_are_refused",
    ],
    "keyspace_test": [
        "FaultTest",
        "FullDiskTest",
    ],
    "members_test": ["MembersTest.test_a_dead_node_is_replaced_and_lets_go_when_it_returns"],
    "merge_test": [
        "AutomaticTest",
        "RetentionTest",
        "StreamTest",
        "TransactionTest",
    ],
    "disaster_test": [
        "DeletedKeyspaceTest",
        "DonorTest",
        "FormerVersionTest",
        "RemnantTest",
        "SecondDisasterTest",
        "TwoRegionsTest",
    ],
    "metrics_test": ["ScaleTest"],
    "operations_test": ["OperationsTest.test_every_founder_is_lost_for_good_in_turn"],
    "outbox_test": [
        "OutboxTest.test_a_replica_that_returns_by_a_snapshot_has_the_effects",
        "OutboxTest.test_work_is_done_once_while_nodes_and_workers_die",
    ],
    "partial_test": ["FaultTest"],
    "report_test": [
        "CalmTest",
        "FaultTest",
        "OverlapTest",
        "RegionsTest",
    ],
    "homes_data_test": [
        "CLibraryTest",
        "FeaturesTest",
        "FollowerTest",
        "PageTest",
        "PlacesTest",
    ],
    "probes_test": ["ReadyTest.test_a_rolling_restart_by_readyz_alone_fails_no_call"],
    "reasons_test": ["SlowTest"],
    "rebuild_test": [
        "RebuildTest.test_a_cluster_of_the_first_version_is_upgraded",
        "RebuildTest.test_a_former_peer_at_the_address_of_a_new_node",
        "RebuildTest.test_the_reported_time_outlasts_the_retention_period",
        "RebuildTest.test_users_a_kill_after_the_commit_point_and_a_second_recovery",
    ],
    "regions_test": [
        "DataTest",
        "FeaturesTest",
        "OperationsTest",
    ],
    "replace_test": [
        "CatalogLossTest",
        "InterruptionTest.test_a_run_that_wakes_late_changes_nothing",
        "InterruptionTest.test_abort_in_every_phase",
        "InterruptionTest.test_resume_in_every_phase",
        "NodeFaultTest",
        "QuorumLossTest",
        "ResumeAllTest",
        "SurvivalTest.test_a_restore_warns_if_it_brings_back_delivered_messages",
        "SurvivalTest.test_rows_larger_than_one_read",
    ],
    "s3_protocol_test": [
        "CredentialsTest.test_follow_outlasts_a_refusal_that_new_credentials_would_not_end",
        "CredentialsTest.test_follow_uses_a_renewed_file",
        "CredentialsTest.test_refused_credentials_do_not_replace_the_base_backup",
        "LockTest.test_a_follower_that_was_paused_takes_over_again",
        "LockTest.test_a_second_follower_is_refused_until_the_first_has_crashed",
        "TransferTest.test_the_log_is_read_in_parallel",
        "TransferTest.test_transfers_stay_within_the_buffer",
    ],
    "send_test": [
        "SendTest.test_a_kafka_partition_without_a_leader_stalls_no_other",
        "SendTest.test_a_lone_rejection_counts_only_if_it_is_trusted",
        "SendTest.test_a_request_that_spans_a_failover_is_not_repeated",
        "SendTest.test_a_sender_that_cannot_connect_says_why_and_leaves_the_topic_to_others",
        "SendTest.test_an_outage_dead_letters_nothing",
        "SendTest.test_an_outage_with_one_key_pending_dead_letters_nothing",
        "SendTest.test_bad_messages_do_not_stall_other_keys",
        "SendTest.test_kafka_has_every_effect_after_kills",
        "SendTest.test_senders_share_a_file_while_they_die",
    ],
    "shard_merge_command_test": ["ShardMergeCommandTest.test_a_blocked_merge_is_shown_and_canceled"],
    "split_test": ["SplitTest.test_kills_and_moves_lose_nothing"],
    "subscribe_test": [
        "SubscribeTest.test_a_backlog_comes_in_order_and_is_gone_when_the_consumer_has_left",
        "SubscribeTest.test_a_full_shard_refuses_emits_but_lets_a_pipeline_drain",
    ],
    "survivor_test": ["SurvivorTest.test_the_export_is_the_same_after_a_kill"],
    "tls_client_test": ["ChangeTest"],
    "tls_test": ["ChangeTest.test_the_ca_is_exchanged_under_load"],
    "verdict_test": [
        "VerdictTest.test_a_broken_link_is_bypassed_and_stays_visible",
        "VerdictTest.test_a_certificate_expires",
        "VerdictTest.test_a_lock_is_stuck",
        "VerdictTest.test_wait_healthy_does_not_wait_for_more_nodes",
        "VerdictTest.test_wait_healthy_waits_for_an_under_replicated_shard",
        "VerdictTest.test_a_replica_falls_behind",
        "VerdictTest.test_a_wrong_clock_and_cluster_time_that_is_ahead",
        "VerdictTest.test_a_wrong_clock_hides_no_slow_disk",
        "VerdictTest.test_an_election_that_does_not_end_is_an_outage",
    ],
    "watch_test": ["WatchTest.test_a_history_beyond_one_walk_comes_in_order"],
}

[cluster_test(
    name = name,
    data = DATA.get(name, []),
    slow = SLOW.get(name, []),
    tags = TAGS.get(name, []),
) for name in [file[:-len(".py")] for file in glob(["*_test.py"])]]

exports_files(
    [
        "backup_catalog_test.py",
        "backup_contents_test.py",
        "backup_follow_test.py",
        "backup_store_test.py",
        "backup_test.py",
        "batch_nested_test.py",
        "erasure_test.py",
        "fence_test.py",
        "found_test.py",
        "hello_test.py",
        "homes_admin_test.py",
        "homes_data_test.py",
        "homes_restore_test.py",
        "keyspace_modes_test.py",
        "ledger_test.py",
        "partial_test.py",
        "probes_test.py",
        "queue_test.py",
        "quota_test.py",
        "rebuild_test.py",
        "regions_test.py",
        "replace_test.py",
        "s3_protocol_test.py",
        "stale_catalog_test.py",
        "thin_client_test.py",
        "thin_streams_test.py",
    ],
    visibility = ["//tests/mutants:__pkg__"],
)
