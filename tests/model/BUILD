# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:defs.bzl", "script_test")

script_test(
    name = "model_test",
    src = "run",
    data = glob(["*.pml"]),
    shard_count = 6,
    tags = [
        "full",
        "qualify",
    ],
)

script_test(
    name = "homes_test",
    src = "homes.py",
    data = [
        "homes_replication.py",
        "homes_state.py",
    ],
    tags = ["full"],
)

script_test(
    name = "recovery_test",
    src = "survivors.py",
    tags = ["full"],
)

script_test(
    name = "leases_test",
    src = "leases.py",
    tags = ["full"],
)

script_test(
    name = "receipts_test",
    src = "receipts.py",
    tags = ["full"],
)

script_test(
    name = "revisions_test",
    src = "revisions.py",
    tags = ["full"],
)

script_test(
    name = "cutoffs_test",
    src = "cutoffs.py",
    tags = ["full"],
)
