# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:defs.bzl", "cluster_test")

cluster_test(
    name = "production_test",
    timeout = "eternal",
    data = glob(["*.py"]) + [
        "//:docs/how-to/production-checklist.md",
        "//:docs/how-to/tls.md",
        "//dataplane/base:release_header",
        "//tests/alerts:fixtures",
        "//tests/console:browser.py",
        "//tests/incidents:fixtures",
        "//tests/package:fixtures",
    ],
    tags = [
        "cpu:3",
        "external",
        "full",
    ],
)
