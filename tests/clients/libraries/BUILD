# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:defs.bzl", "cluster_test")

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

cluster_test(
    name = "calls_test",
    data = [":fixtures"],
)

cluster_test(
    name = "ends_test",
    data = [":fixtures"],
)

cluster_test(
    name = "python_test",
    data = [":fixtures"],
    slow = [
        "DefaultTtlTest",
        "ForkTest",
        "SlowTest",
    ],
)

cluster_test(
    name = "python_batching_test",
    data = [":fixtures"],
    slow = ["ProcessTest"],
)

cluster_test(
    name = "idioms_test",
    data = [":fixtures"],
    tags = ["full"],
)

cluster_test(
    name = "asyncio_test",
    data = [":fixtures"],
    slow = ["FaultTest"],
)

cluster_test(
    name = "owners_test",
    data = [":fixtures"],
    tags = ["full"],
)

cluster_test(
    name = "frozen_test",
    data = [
        ":fixtures",
        "//tests/clients:jobs",
    ],
    slow = [
        "CliTest",
        "JavaScriptTest.test_calls_and_streams_continue_on_another_node",
        "OwnClusterTest",
        "PythonTest.test_calls_and_streams_continue_on_another_node",
    ] + [
        client + "." + case
        for client in ("CTest", "JavaScriptTest", "PythonTest")
        for case in ("test_a_holder_keeps_its_lock_and_a_waiter_gets_one", "test_the_timeout_follows_the_round_trip")
    ],
)

cluster_test(
    name = "admin_failover_test",
    data = [":fixtures"],
)

exports_files(
    ["admin_failover_test.py"],
    visibility = ["//tests/mutants:__pkg__"],
)

cluster_test(
    name = "javascript_test",
    data = [":fixtures"],
    slow = [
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
)

cluster_test(
    name = "recipes_test",
    data = [
        ":fixtures",
        "//:docs/how-to/counters.md",
        "//:docs/how-to/outbox.md",
        "//:docs/how-to/watch.md",
        "//:docs/reference/tuples.md",
    ],
    slow = ["FaultTest"],
)

cluster_test(
    name = "restore_test",
    data = [":fixtures"],
    tags = ["full"],
)

cluster_test(
    name = "partial_test",
    data = [":fixtures"],
    tags = ["full"],
)

cluster_test(
    name = "homes_test",
    data = [":fixtures"],
    tags = ["full"],
)

cluster_test(
    name = "go_test",
    data = glob(["go/*"]) + [
        ":fixtures",
        "//:docs/how-to/go-client.md",
        "//tests/conformance:go",
    ],
    tags = ["full"],
)

cluster_test(
    name = "ruby_test",
    data = [":fixtures"],
    tags = ["full"],
)

cluster_test(
    name = "secure_test",
    data = [":fixtures"],
    shard_count = 2,
    tags = ["full"],
)

cluster_test(
    name = "traceparent_test",
    data = [":fixtures"],
    tags = ["full"],
)

cluster_test(
    name = "install_test",
    data = [
        ":fixtures",
        "//:LICENSE",
        "//dataplane/base:release_header",
    ],
    tags = ["full"],
)
