# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:suite.bzl", "cluster_suite")

cluster_suite(
    extra_data = {
        "browser_test": ["//tests/cluster/console:browser.py"],
        "java_test": ["//:docs/examples/README.md"],
        "orders_example_test": ["//:docs/examples/README.md"],
    },
    full = [
        "browser_test",
        "faults_test",
        "java_test",
        "orders_example_test",
        "services_test",
        "ticket_audit_test",
    ],
)
