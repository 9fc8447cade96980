# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:defs.bzl", "cluster_test")

cluster_test(
    name = "production_test",
    timeout = "eternal",
    data = glob(["*.py"]) + [
        "//:docs/how-to/encryption.md",
        "//:docs/how-to/production-checklist.md",
        "//:docs/how-to/restore-tenant.md",
        "//:docs/how-to/several-nodes.md",
        "//:docs/how-to/tls.md",
        "//dataplane/base:release_header",
        "//tests/cluster/alerts:fixtures",
        "//tests/cluster/console:browser.py",
        "//tests/cluster/incidents:fixtures",
        "//tests/release/package:fixtures",
    ],
    tags = [
        "exclusive",  # the package tests stall the disk, and the nodes rightly report that
        "external",
        "full",
    ],
)
