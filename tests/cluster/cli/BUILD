# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:suite.bzl", "cluster_suite")

cluster_suite(
    extra_data = {
        "basic_commands_test": ["//:docs/how-to/use-the-cli.md"],
        "expiry_command_test": ["//:docs/how-to/ttl.md"],
        "tuples_test": ["//tests/clients/libraries:fixtures"],
        "tutorial_test": [
            "//:README.md",
            "//:docs/tutorial/getting-started.md",
            "//deploy:python",
            "//deploy:quickstart",
        ],
        "url_test": ["//tests/clients/libraries:fixtures"],
    },
    slow = {
        "fan_out_test": ["OtherClusterTest"],
    },
)
