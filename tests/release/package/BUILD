# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:defs.bzl", "cluster_test", "waiting_test")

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
    name = "wait_test",
    data = [":fixtures"],
)

waiting_test(
    name = "sandbox_test",
    src = "sandbox_test.py",
    data = [
        "programs.py",
        "//deploy:kubernetes_files",
        "//deploy:units",
    ],
)

KUBERNETES = [
    ":fixtures",
    "//:docs/how-to/kubernetes.md",
    "//dataplane/base:release_header",
    "//deploy:kubernetes_files",
    "//tests/cluster/etcd:support",
]

cluster_test(
    name = "admission_test",
    src = "rollout_test.py",
    args = ["Manifests"],
    data = KUBERNETES,
    tags = ["full"],
)

cluster_test(
    name = "rollout_test",
    args = ["-Manifests"],
    data = KUBERNETES,
    tags = [
        "full",
        "qualify",
    ],
)

cluster_test(
    name = "shells_test",
    data = [":fixtures"],
    tags = ["full"],
)

cluster_test(
    name = "network_test",
    data = [
        ":fixtures",
        "//dataplane/base:release_header",
    ],
    tags = ["full"],
)

cluster_test(
    name = "families_test",
    data = KUBERNETES,
    tags = ["full"],
)

cluster_test(
    name = "manifests_test",
    data = KUBERNETES,
    tags = ["full"],
)

# The remaining tests read the last commit, or the packages that `deploy/test --full` has made, so their results are never cached.
cluster_test(
    name = "bazel_test",
    data = [
        ":fixtures",
        "//:docs/how-to/c-library.md",
    ],
    tags = [
        "cpu:3",
        "external",
        "full",
    ],
)

cluster_test(
    name = "symbols_test",
    data = [
        ":fixtures",
        "//:docs/how-to/troubleshooting.md",
        "//dataplane/base:release_header",
    ],
    tags = [
        "external",
        "full",
    ],
)

cluster_test(
    name = "manual_test",
    data = [
        ":fixtures",
        "//dataplane/base:release_header",
    ],
    tags = [
        "external",
        "full",
    ],
)

# The two files share one installation.
cluster_test(
    name = "root_test",
    args = [
        "tests/release/package/secure_test.py",
        "-Upgrade",
    ],
    data = [
        "secure_test.py",
        ":fixtures",
        "//:docs/how-to/c-library.md",
        "//:docs/how-to/install.md",
        "//:docs/how-to/tls.md",
        "//dataplane/base:release_header",
        "//tests/cluster/alerts:fixtures",
    ],
    tags = [
        "external",
        "full",
    ],
)

cluster_test(
    name = "root_upgrade_test",
    src = "root_test.py",
    args = ["Upgrade"],
    data = [
        ":fixtures",
        "//:docs/how-to/c-library.md",
        "//:docs/how-to/install.md",
        "//dataplane/base:release_header",
        "//tests/upgrade:former_files",
    ],
    tags = [
        "external",
        "full",
    ],
)

# These need the output of `deploy/package --all`.
cluster_test(
    name = "kubernetes_test",
    data = KUBERNETES,
    tags = [
        "external",
        "full",
        "qualify",
    ],
)

[cluster_test(
    name = name,
    data = [
        ":fixtures",
        "//:docs/how-to/c-library.md",
        "//:docs/how-to/install.md",
        "//dataplane/base:release_header",
    ],
    tags = [
        "cpu:3",
        "external",
        "full",
        "qualify",
    ],
) for name in [
    "arm64_test",
    "inventory_test",
    "oci_test",
    "tarball_test",
]]
