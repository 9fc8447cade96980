# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_binary")
load("//tests/harness:suite.bzl", "cluster_suite")

lightcone_cc_binary(
    name = "collection_client",
    testonly = True,
    srcs = ["collection_client.c"],
    deps = [
        "//api/client",
        "//tests/lib:test",
    ],
)

cluster_suite(
    extra_data = {
        "basic_commands_test": ["//:docs/how-to/use-the-cli.md"],
        "collection_client_test": [":collection_client"],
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
        "collection_client_test": ["ClientTest.test_with_lost_responses"],
        "doc_command_test": [
            "FindTest",
            "IndexTest",
            "RawWriteTest",
            "WriteTest",
        ],
        "fan_out_test": ["OtherClusterTest"],
        "import_collection_test": [
            "DocumentsTest",
            "KeyspaceTest.test_into_a_collection_with_other_documents_and_indexes",
        ],
    },
)
