# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:suite.bzl", "cluster_suite")

filegroup(
    name = "fixtures",
    srcs = glob(
        ["*"],
        exclude = [
            "*_test.py",
            "BUILD",
            "README.md",
        ],
    ),
    visibility = ["//tests:__subpackages__"],
)

cluster_suite(
    data = [":fixtures"],
    extra_data = {
        "first_programs_test": [
            "//:docs/how-to/javascript-client.md",
            "//:docs/how-to/python-client.md",
        ],
        "frozen_test": ["//tests/clients:jobs"],
        "go_test": glob(["go/*"]) + [
            "//:docs/how-to/go-client.md",
            "//tests/clients/conformance:go",
        ],
        "install_test": [
            "//:LICENSE",
            "//dataplane/base:release_header",
        ],
        "recipes_test": [
            "//:docs/how-to/collections.md",
            "//:docs/how-to/counters.md",
            "//:docs/how-to/outbox.md",
            "//:docs/how-to/safe-retries.md",
            "//:docs/how-to/transactions.md",
            "//:docs/how-to/watch.md",
            "//:docs/reference/tuples.md",
        ],
        "throwaway_test": [
            "//:docs/how-to/test-applications.md",
            "//tests/clients/conformance:go",
        ],
    },
    full = [
        "first_programs_test",
        "go_test",
        "homes_test",
        "idioms_test",
        "install_test",
        "owners_test",
        "partial_test",
        "restore_test",
        "ruby_test",
        "secure_test",
        "throwaway_test",
        "traceparent_test",
    ],
    shards = {
        "secure_test": 2,
    },
    slow = {
        "asyncio_test": ["FaultTest"],
        "frozen_test": [
            "CliTest",
            "JavaScriptTest.test_calls_and_streams_continue_on_another_node",
            "OwnClusterTest",
            "PythonTest.test_calls_and_streams_continue_on_another_node",
            "CTest.test_a_holder_keeps_its_lock_and_a_waiter_gets_one",
            "CTest.test_the_timeout_follows_the_round_trip",
            "JavaScriptTest.test_a_holder_keeps_its_lock_and_a_waiter_gets_one",
            "JavaScriptTest.test_the_timeout_follows_the_round_trip",
            "PythonTest.test_a_holder_keeps_its_lock_and_a_waiter_gets_one",
            "PythonTest.test_the_timeout_follows_the_round_trip",
        ],
        "javascript_test": [
            "JavaScriptTest.test_a_consumer_outlasts_an_outage_during_a_job",
            "JavaScriptTest.test_a_counter_without_a_ttl_warns_once",
            "JavaScriptTest.test_a_late_refusal_counts",
            "JavaScriptTest.test_a_mirror_follows_a_swap_and_recovers_from_a_denial",
            "JavaScriptTest.test_a_new_mirror_has_all_acknowledged_writes",
            "JavaScriptTest.test_a_reverse_scan_resumes_with_the_rest_of_its_limit",
            "JavaScriptTest.test_a_settled_increment_returns_its_value",
            "JavaScriptTest.test_a_slow_transaction_is_not_starved",
            "JavaScriptTest.test_an_acknowledgment_is_sent_before_the_next_handler_blocks",
            "JavaScriptTest.test_idioms",
        ],
        "python_batching_test": ["ProcessTest"],
        "python_test": [
            "DefaultTtlTest",
            "ForkTest",
            "SlowTest",
        ],
        "recipes_test": [
            "FaultTest",
            "GunicornTest",
        ],
    },
)
