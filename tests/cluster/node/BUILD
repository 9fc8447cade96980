# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:suite.bzl", "cluster_suite")

cluster_suite(
    extra_data = {
        "boot_clock_test": ["//tests/upgrade:clock_shim.so"],
    },
    full = [
        "cold_reads_test",
        "entry_memory_test",
        "keepalive_test",
        "log_segments_test",
        "request_memory_test",
        "write_stall_test",
    ],
)
