# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:suite.bzl", "cluster_suite")

exports_files(
    [
        "backup_catalog_test.py",
        "replace_test.py",
    ],
    visibility = ["//tests/upgrade:__pkg__"],
)

cluster_suite(
    extra_data = {
        "backup_catalog_test": ["//tests/upgrade:clock_shim.so"],
        "backup_keep_test": [
            "backup_catalog_test.py",
            "//tests/upgrade:clock_shim.so",
        ],
        "backup_s3_test": ["backup_store_test.py"],
        "prefix_test": [
            "replace_test.py",
            "//:docs/how-to/restore-tenant.md",
        ],
        "recovery_guide_test": ["//:docs/how-to/lost-cluster.md"],
    },
    full = [
        "backup_minio_test",
        "backup_s3_test",
        "recovery_guide_test",
    ],
    slow = {
        "backup_catalog_test": [
            "AccessTest.test_a_grant_stays_removed_if_a_swap_had_moved_it",
            "AlertTest.test_the_lag_outlasts_the_pin",
            "DamagedAccessTest.test_damage_in_a_later_backup",
            "ExpiryTest",
            "FollowerTest",
            "GrantsTest",
            "RegionTest",
            "RepeatedRestoreTest",
            "SharedDirectoryTest",
            "UnobservedTest",
            "UndoneCatalogTest",
            "UnstampedNamesTest",
        ],
        "backup_follow_test": [
            "ChainTest",
            "ClockTest",
            "RecoveryTest",
            "ResetTest",
        ],
        "backup_keep_test": [
            "JobTest.test_stop_releases_a_killed_follower",
            "JobTest.test_stop_skips_followers_that_take_or_await_their_first_backup",
            "KeepTest.test_a_damaged_manual_backup_stays",
            "KeepTest.test_a_refused_follower_prunes_nothing",
            "KeepTest.test_a_running_follower_starts_chains_and_prunes_only_its_keyspace",
            "KeepTest.test_an_unreadable_segment_does_not_stop_the_pruning",
            "KeepTest.test_incremental_backups_do_not_stop_the_pruning",
            "KeepTest.test_the_alert_for_damage_ends_after_a_swap",
            "QuarterTest",
        ],
        "backup_test": [
            "BackupTest.test_a_slow_or_failed_backup_stops_the_journal",
            "BackupTest.test_no_transaction_is_saved_in_half_while_nodes_die_and_shards_split",
        ],
        "incremental_test": [
            "ChangeTest.test_a_failed_scan_of_keys_is_continued_with_values",
            "ChangeTest.test_an_expired_row_is_gone",
            "ChangeTest.test_changed_values_may_exceed_one_read",
            "ChangeTest.test_values_are_scanned_only_where_many_have_changed",
            "HistoryTest",
        ],
        "prefix_test": [
            "InterruptionTest.test_a_run_that_wakes_late_changes_nothing",
            "InterruptionTest.test_abort_in_every_phase",
            "InterruptionTest.test_resume_in_every_phase",
            "PrefixTest.test_old_messages_are_checked_against_the_log",
            "PrefixTest.test_such_a_message_is_found_after_the_history_is_gone",
        ],
        "replace_test": [
            "CatalogLossTest",
            "InterruptionTest.test_a_run_that_wakes_late_changes_nothing",
            "InterruptionTest.test_abort_in_every_phase",
            "InterruptionTest.test_resume_in_every_phase",
            "NodeFaultTest",
            "QuorumLossTest",
            "ResumeAllTest",
            "SurvivalTest.test_a_message_is_pending_only_if_the_backup_has_it",
            "SurvivalTest.test_a_restore_warns_if_it_brings_back_delivered_messages",
            "SurvivalTest.test_rows_larger_than_one_read",
        ],
        "s3_protocol_test": [
            "ContainerTest.test_they_are_renewed_with_the_new_token_and_outlast_a_failure",
            "CredentialsTest.test_follow_outlasts_a_refusal_that_new_credentials_would_not_end",
            "CredentialsTest.test_follow_uses_a_renewed_file",
            "CredentialsTest.test_refused_credentials_do_not_replace_the_base_backup",
            "KeepTest",
            "LockTest.test_a_follower_that_was_paused_takes_over_again",
            "LockTest.test_a_higher_fencing_token_outlasts_a_late_renewal",
            "LockTest.test_a_second_follower_is_refused_until_the_first_has_crashed",
            "ProcessTest.test_credentials_are_renewed_before_they_expire_and_outlast_a_failure",
            "ScrubTest",
            "TransferTest.test_the_log_is_read_in_parallel",
            "TransferTest.test_transfers_stay_within_the_buffer",
        ],
    },
)
