# SPDX-License-Identifier: Apache-2.0
"""Scripts and Python files as Bazel tests. README.md explains the tags."""

load("@lightcone_rules//:defs.bzl", "sh_test")
load("//deploy/bazel:defs.bzl", "CPU_BOUND")

def waiting_test(name, src, args = [], data = [], tags = [], timeout = "long", **kwargs):
    """A test that mostly waits, and so takes one slot."""
    sh_test(
        name = name,
        timeout = timeout,
        srcs = ["//deploy:python"],
        args = ["-B", "tests/harness/run", "--staged", "$(rootpath %s)" % src] + args,
        data = depset([src, "//tests/harness:launcher"] + data).to_list(),
        # The launcher isolates the test. Bazel's sandbox would forbid mounts and other users.
        tags = tags + ["no-sandbox"],
        **kwargs
    )

def script_test(name, src, tags = [], **kwargs):
    """A test that keeps a core busy. It sees only `src` and `data`, with built files under bazel-bin."""
    waiting_test(name, src, tags = tags + [CPU_BOUND], **kwargs)

def cluster_test(name, src = None, args = [], data = [], tags = [], slow = [], **kwargs):
    """A test of real nodes, which also gets the harness, the CLI and the daemon. `src` defaults to NAME.py.

    The classes and cases in `slow` run in a second target, NAME_slow, which only --full includes.
    """
    src = src or name + ".py"
    data = data + ["//tests/harness"]
    waiting_test(name, src, args + ["-" + case for case in slow], data, tags + ["cluster"], **kwargs)
    if slow:
        waiting_test(name + "_slow", src, slow, data, tags + ["cluster", "full"])
