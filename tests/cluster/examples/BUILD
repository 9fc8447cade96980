# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:suite.bzl", "cluster_suite")

cluster_suite(
    extra_data = {
        "browser_test": ["//tests/cluster/console:browser.py"],
        "developer_guides_test": [
            "//:docs/how-to/active-active.md",
            "//:docs/how-to/change-feeds.md",
            "//:docs/how-to/collections.md",
            "//:docs/how-to/counters.md",
            "//:docs/how-to/documents-cli.md",
            "//:docs/how-to/locks.md",
            "//:docs/how-to/outbox-senders.md",
            "//:docs/how-to/outbox.md",
            "//:docs/how-to/safe-retries.md",
            "//:docs/how-to/transactions.md",
            "//:docs/how-to/watch.md",
            "//:docs/tutorial/consistency.md",
        ],
        "java_test": ["//:docs/examples/README.md"],
        "orders_example_test": ["//:docs/examples/README.md"],
    },
    full = [
        "browser_test",
        "developer_guides_test",
        "faults_test",
        "java_test",
        "orders_example_test",
        "services_test",
        "ticket_audit_test",
    ],
)
