# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:defs.bzl", "cluster_test")

cluster_test(
    name = "ticket_audit_test",
    tags = ["full"],
)

cluster_test(
    name = "services_test",
    tags = ["full"],
)

cluster_test(
    name = "browser_test",
    data = ["//tests/console:browser.py"],
    tags = ["full"],
)
