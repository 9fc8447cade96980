# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:suite.bzl", "cluster_suite")

cluster_suite(
    data = ["runner_case.py"],
    slow = {
        "job_commands_test": [
            "CommandsTest.test_a_backup_without_the_checkpoints_is_incomplete",
            "CommandsTest.test_a_feed_job_keeps_its_collection",
            "CommandsTest.test_a_feed_keeps_its_position_through_the_upgrade",
            "CommandsTest.test_a_feed_that_cannot_start_is_not_created",
            "CommandsTest.test_a_feed_that_may_not_read_its_topic_names_the_remedy",
            "CommandsTest.test_a_job_does_not_take_the_feed_of_a_running_command",
            "CommandsTest.test_a_job_moves_on_a_swap_but_not_after_a_deletion",
            "CommandsTest.test_a_ledger_without_its_pin_never_forks",
            "CommandsTest.test_commands_keep_their_keyspace_while_the_runner_is_behind",
            "CommandsTest.test_deleting_a_job_abandons_changes_only_by_force",
            "CommandsTest.test_deleting_a_job_keeps_the_pin_that_another_shares",
            "CommandsTest.test_jobs_get_their_keyspace_at_the_upgrade",
            "CommandsTest.test_only_force_deletes_or_swaps_a_keyspace_that_has_a_feed",
        ],
        "job_runners_test": [
            "RunnersTest.test_a_backup_with_one_hung_keyspace_is_restarted",
            "RunnersTest.test_a_cluster_backup_restores_the_jobs_paused",
            "RunnersTest.test_a_frozen_machine_is_replaced",
            "RunnersTest.test_a_frozen_runner_is_replaced",
            "RunnersTest.test_a_killed_runner_is_replaced",
            "RunnersTest.test_a_lost_shard_neither_hides_a_feed_job_nor_keeps_it",
            "RunnersTest.test_a_reset_of_all_nodes_ends_a_feed",
            "RunnersTest.test_a_runner_takes_only_jobs_whose_data_may_be_in_its_region",
            "RunnersTest.test_a_sender_that_hangs_is_restarted",
            "RunnersTest.test_a_slow_receiver_is_not_a_hang",
            "RunnersTest.test_only_force_ends_the_feed_of_a_home",
            "RunnersTest.test_slow_responses_are_not_hangs",
            "RunnersTest.test_slow_work_and_outages_are_not_hangs",
            "RunnersTest.test_the_job_of_a_home_runs_at_any_home_and_moves_with_a_restore",
            "RunnersTest.test_waiting_for_a_thread_that_retries_is_not_a_hang",
            "RunnersTest.test_waiting_for_the_lock_of_a_ledger_is_not_a_hang",
        ],
    },
)
