# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:suite.bzl", "cluster_suite")

cluster_suite(
    extra_data = {
        "outbox_test": ["//tests/bench:load"],
        "queue_test": ["//tests/cluster/security:visit"],
    },
    full = ["many_feeds_test"],
    slow = {
        "collection_feed_test": ["CollectionFeedTest.test_kafka_records_have_the_documents_key"],
        "feed_test": [
            "FeedTest.test_a_file_and_a_topic_reveal_a_reset_that_the_feed_slept_through",
            "FeedTest.test_a_former_sender_overwrites_no_newer_record",
            "FeedTest.test_a_hot_key_has_no_gap_after_a_rejection_or_a_timeout",
            "FeedTest.test_a_reader_that_locks_the_file_misses_nothing",
            "FeedTest.test_a_reset_of_all_nodes_ends_the_feed_for_good",
            "FeedTest.test_a_sender_keeps_its_lease_during_a_slow_request",
            "FeedTest.test_a_sender_that_cannot_read_its_topic_needs_consent_once_a_reset_is_possible",
            "FeedTest.test_a_stopped_feed_outlasts_the_retention_until_its_pin_is_released",
            "FeedTest.test_a_successors_events_are_no_sign_of_a_reset",
            "FeedTest.test_a_webhook_gets_every_change_through_kills_splits_and_merges",
            "FeedTest.test_an_interrupted_scan_resumes_where_it_stopped",
            "FeedTest.test_an_operator_skips_only_the_refused_events",
            "FeedTest.test_kafka_gets_every_change_through_kills_splits_and_merges",
            "FeedTest.test_one_huge_commit_needs_little_memory",
            "FeedTest.test_requests_grow_again_for_a_webhook_that_is_always_slow",
            "HomeFeedTest",
        ],
        "follower_test": [
            "FollowerTest.test_a_second_sender_is_refused_until_the_first_is_gone",
            "FollowerTest.test_every_shard_follows_the_oldest_position_through_splits_and_merges",
            "FollowerTest.test_idle_followers_write_only_to_the_first_shard_and_are_not_audited",
            "PartialResetTest",
            "RebuildTest",
        ],
        "idle_follower_test": ["IdleFollowerTest.test_a_hundred_times_the_shards_cost_no_more_entries"],
        "many_shards_test": ["ManyShardsTest.test_a_silent_shard_holds_up_no_request_of_its_round"],
        "outbox_test": [
            "OutboxTest.test_a_replica_that_returns_by_a_snapshot_has_the_effects",
            "OutboxTest.test_work_is_done_once_while_nodes_and_workers_die",
        ],
        "send_test": [
            "SendTest.test_a_kafka_partition_without_a_leader_stalls_no_other",
            "SendTest.test_a_lone_rejection_counts_only_if_it_is_trusted",
            "SendTest.test_a_request_that_spans_a_failover_is_not_repeated",
            "SendTest.test_a_runner_learns_the_position_and_the_problem",
            "SendTest.test_a_sender_that_cannot_connect_says_why_and_leaves_the_topic_to_others",
            "SendTest.test_an_outage_dead_letters_nothing",
            "SendTest.test_an_outage_with_one_key_pending_dead_letters_nothing",
            "SendTest.test_bad_messages_do_not_stall_other_keys",
            "SendTest.test_kafka_has_every_effect_after_kills",
            "SendTest.test_senders_share_a_file_while_they_die",
            "SendTest.test_statuses_decide",
        ],
        "subscribe_test": [
            "SubscribeTest.test_a_backlog_comes_in_order_and_is_gone_when_the_consumer_has_left",
            "SubscribeTest.test_a_full_shard_refuses_emits_but_lets_a_pipeline_drain",
        ],
        "watch_test": [
            "WatchTest.test_a_history_beyond_one_walk_comes_in_order",
            "WatchTest.test_a_stalled_watch_says_so_even_if_quiet",
        ],
    },
    tags = {"many_feeds_test": ["exclusive"]},  # its 200 processes would starve other tests
)
