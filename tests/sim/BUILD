# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_binary", "lightcone_cc_library", "lightcone_cc_test")

lightcone_cc_library(
    name = "audit",
    testonly = True,
    srcs = [
        "history.c",
        "linear.c",
    ],
    hdrs = [
        "history.h",
        "linear.h",
    ],
    deps = [
        "//dataplane/base",
        "//dataplane/hlc",
    ],
)

# Judges of transactions, over histories in memory: tests/sim and the command below use them.
lightcone_cc_library(
    name = "list_append_check",
    testonly = True,
    srcs = [
        "list_append.c",
        "list_append_cycles.c",
        "list_append_edges.c",
        "list_append_graph.c",
        "list_append_graph.h",
        "list_append_internal.h",
        "list_append_orders.c",
        "list_append_reads.c",
        "list_append_report.c",
        "list_append_times.c",
    ],
    hdrs = ["list_append.h"],
    deps = ["//dataplane/base"],
)

# Histories from files, and from a small database that is sound or flawed as asked for.
lightcone_cc_library(
    name = "list_append_sources",
    testonly = True,
    srcs = [
        "list_append_db.c",
        "list_append_json.c",
    ],
    hdrs = [
        "list_append_db.h",
        "list_append_json.h",
    ],
    deps = [
        ":list_append_check",
        "//dataplane/base",
        "//deploy/bazel/sys:jansson",
    ],
)

lightcone_cc_binary(
    name = "list_append",
    testonly = True,
    srcs = ["list_append_main.c"],
    deps = [
        ":list_append_check",
        ":list_append_sources",
        "//dataplane/base",
        "//deploy/bazel/sys:popt",
    ],
)

lightcone_cc_test(
    name = "list_append_test",
    srcs = ["list_append_test.c"],
    args = ["$(locations //tests/data/histories)"],
    data = ["//tests/data/histories"],
    deps = [
        ":list_append_check",
        ":list_append_sources",
        "//dataplane/base",
        "//deploy/bazel/sys:jansson",
    ],
)

lightcone_cc_library(
    name = "txn_judges",
    testonly = True,
    srcs = ["txn_judges.c"],
    hdrs = ["txn_judges.h"],
    deps = [
        ":list_append_check",
        "//dataplane/base",
    ],
)

lightcone_cc_test(
    name = "txn_judges_test",
    srcs = ["txn_judges_test.c"],
    deps = [
        ":list_append_check",
        ":txn_judges",
    ],
)

lightcone_cc_library(
    name = "expiry_judge",
    testonly = True,
    srcs = ["expiry_judge.c"],
    hdrs = ["expiry_judge.h"],
    deps = ["//dataplane/base"],
)

lightcone_cc_test(
    name = "expiry_judge_test",
    srcs = ["expiry_judge_test.c"],
    deps = [":expiry_judge"],
)

lightcone_cc_library(
    name = "merge_checker",
    testonly = True,
    srcs = ["merge_checker.c"],
    hdrs = ["merge_checker.h"],
)

lightcone_cc_test(
    name = "merge_checker_test",
    srcs = ["merge_checker_test.c"],
    deps = [":merge_checker"],
)

lightcone_cc_library(
    name = "home_checker",
    testonly = True,
    srcs = ["home_checker.c"],
    hdrs = ["home_checker.h"],
)

lightcone_cc_test(
    name = "home_checker_test",
    srcs = ["home_checker_test.c"],
    deps = [":home_checker"],
)

lightcone_cc_library(
    name = "collection_checker",
    testonly = True,
    srcs = [
        "collection_checker.c",
        "collection_model.c",
    ],
    hdrs = [
        "collection_checker.h",
        "collection_model.h",
    ],
    deps = [
        "//dataplane/base",
        "//deploy/bazel/sys:jansson",
    ],
)

lightcone_cc_test(
    name = "collection_checker_test",
    srcs = ["collection_checker_test.c"],
    deps = [":collection_checker"],
)

lightcone_cc_test(
    name = "collection_upgrade_test",
    srcs = ["collection_upgrade_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        "//controlplane/catalog",
        "//dataplane/base",
        "//tests/unit/txn/collection:collection_fixture",
    ],
)

lightcone_cc_test(
    name = "schema_change_test",
    srcs = ["schema_change_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        "//tests/unit/txn/collection:collection_fixture",
        "//txn/gateway",
    ],
)

lightcone_cc_library(
    name = "world",
    testonly = True,
    srcs = [
        "actor.c",
        "archive.c",
        "budgets.c",
        "backup_log.c",
        "call.c",
        "checks.c",
        "checks_final.c",
        "checks_print.c",
        "clients.c",
        "clients_collections.c",
        "clients_collections_calls.c",
        "clients_collections_internal.h",
        "clients_collections_old.c",
        "clients_counts.c",
        "clients_deletions.c",
        "clients_deliveries.c",
        "clients_effects.c",
        "clients_expiry.c",
        "clients_expiry_wire.c",
        "clients_grants.c",
        "clients_homes.c",
        "clients_ids.c",
        "clients_merges.c",
        "clients_past.c",
        "clients_reads.c",
        "clients_txn.c",
        "clients_txn_contention.c",
        "clients_txn_internal.h",
        "clients_txn_ranges.c",
        "clients_txn_talk.c",
        "clients_txn_tokens.c",
        "clients_txn_wire.c",
        "clients_watches.c",
        "coverage.c",
        "damage.c",
        "data_loss.c",
        "debts.c",
        "faults.c",
        "full_disk.c",
        "home_operator.c",
        "homes.c",
        "homes_audit.c",
        "invariants.c",
        "lasting.c",
        "liveness.c",
        "log_disk.c",
        "losses.c",
        "net.c",
        "node.c",
        "operator.c",
        "quorums.c",
        "plan.c",
        "plan_mixed.c",
        "read_policy.c",
        "recording.c",
        "replay.c",
        "resharding.c",
        "fence_driver.c",
        "restores.c",
        "swaps.c",
        "runner.c",
        "scenarios.c",
        "sectors.c",
        "shard_merges.c",
        "snapshots.c",
        "splits.c",
        "steward.c",
        "store_writer.c",
        "storm.c",
        "storm_commits.c",
        "trace.c",
        "upgrade.c",
        "waits.c",
        "wall_clocks.c",
        "workers.c",
        "world.c",
        "writers.c",
    ],
    hdrs = [
        "actor.h",
        "archive.h",
        "budgets.h",
        "backup_log.h",
        "checks.h",
        "clients.h",
        "clients_collections.h",
        "clients_counts.h",
        "clients_deletions.h",
        "clients_deliveries.h",
        "clients_effects.h",
        "clients_expiry.h",
        "clients_grants.h",
        "clients_homes.h",
        "clients_ids.h",
        "clients_merges.h",
        "clients_past.h",
        "clients_reads.h",
        "clients_txn.h",
        "clients_watches.h",
        "coverage.h",
        "damage.h",
        "data_loss.h",
        "debts.h",
        "faults.h",
        "full_disk.h",
        "home_operator.h",
        "homes.h",
        "invariants.h",
        "lasting.h",
        "liveness.h",
        "log_disk.h",
        "losses.h",
        "net.h",
        "node.h",
        "operator.h",
        "quorums.h",
        "plan.h",
        "plan_mixed.h",
        "read_policy.h",
        "recording.h",
        "replay.h",
        "resharding.h",
        "fence_driver.h",
        "restores.h",
        "swaps.h",
        "runner.h",
        "scenarios.h",
        "sectors.h",
        "shard_merges.h",
        "snapshots.h",
        "splits.h",
        "steward.h",
        "store_writer.h",
        "storm.h",
        "storm_internal.h",
        "trace.h",
        "upgrade.h",
        "waits.h",
        "wall_clocks.h",
        "workers.h",
        "world.h",
        "writers.h",
    ],
    deps = [
        ":audit",
        ":collection_checker",
        ":expiry_judge",
        ":home_checker",
        ":merge_checker",
        ":list_append_check",
        ":real_time",
        ":txn_judges",
        "//api/node:node_room",
        "//controlplane/node:node_core",
        "//dataplane/base",
        "//dataplane/base:lock_value",
        "//dataplane/hlc",
        "//dataplane/obs",
        "//dataplane/port",
        "//storage/engine:write_buffer",
        "//storage/raftlog",
        "//storage/snapshot",
        "//tests/lib:mvcc_checks",
        "//tests/lib:receiver",
        "//tests/lib:violations",
        "//tests/sim/disk",
        "//tests/sim/disk:sim_log",
        "//txn/apply",
        "//txn/collection",
        "//txn/collection:format",
        "//txn/command",
        "//txn/crdt",
        "//txn/fence",
        "//txn/gateway",
        "//txn/heat",
        "//txn/homes",
        "//txn/interactive",
        "//txn/lock",
        "//txn/outbox",
        "//txn/router",
        "//txn/waitroom",
    ],
)

lightcone_cc_binary(
    name = "sim",
    testonly = True,
    srcs = [
        "html.c",
        "html.h",
        "html_items.c",
        "html_messages.c",
        "sim.c",
    ],
    deps = [
        ":world",
        "//api/tools/diagnose/timeline",
        "//dataplane/base",
        "//deploy/bazel/sys:popt",
    ],
    whole_program = True,
)

lightcone_cc_test(
    name = "checkers_test",
    srcs = ["checkers_test.c"],
    deps = [
        ":audit",
        "//dataplane/base",
    ],
)

lightcone_cc_test(
    name = "plan_test",
    srcs = ["plan_test.c"],
    deps = [":world"],
)

lightcone_cc_test(
    name = "lasting_test",
    srcs = ["lasting_test.c"],
    deps = [":world"],
)

lightcone_cc_test(
    name = "quorums_test",
    srcs = ["quorums_test.c"],
    deps = [":world"],
)

lightcone_cc_test(
    name = "liveness_test",
    srcs = ["liveness_test.c"],
    deps = [":world"],
)

lightcone_cc_test(
    name = "coverage_test",
    srcs = ["coverage_test.c"],
    deps = [":world"],
)

# The swarms; see README.md, "Use".
[
    lightcone_cc_test(
        name = name,
        size = "large",
        srcs = ["seeds_test.c"],
        args = [args],
        data = ["regressions.txt"],
        env = {"LIGHTCONE_SEEDS": "$(seeds)"} if name == "fresh_seeds_test" else {},
        shard_count = shard_count,
        tags = ["sim"] + tags,
        deps = [
            ":world",
            "//dataplane/base",
        ],
    )
    for name, args, shard_count, tags in [
        ("fixed_seeds_test", "fixed 1..20", 2, []),
        ("regressions_test", "regressions $(location regressions.txt)", None, ["ci"]),
        ("current_seeds_test", "pairs 21..100", None, ["ci"]),
        ("more_seeds_test", "fixed 1001..1150", None, ["full"]),
        ("fresh_seeds_test", "fresh 2001..2020", None, ["manual"]),
        ("sanitized_seeds_test", "fixed 1..8 10 20 30 40", None, ["manual"]),
    ]
]

lightcone_cc_test(
    name = "mutants_test",
    size = "large",
    srcs = ["mutants_test.c"],
    tags = ["ci", "sim"],
    deps = [":world"],
)

lightcone_cc_library(
    name = "fleet",
    testonly = True,
    srcs = [
        "fleet.c",
        "fleet_recovery.c",
    ],
    hdrs = [
        "fleet.h",
        "fleet_recovery.h",
    ],
    deps = [
        "//controlplane/node:node_core",
        "//dataplane/base",
        "//storage/engine:write_buffer",
        "//tests/sim/disk",
    ],
)

lightcone_cc_test(
    name = "fleet_test",
    size = "medium",
    srcs = ["fleet_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":fleet",
        "//controlplane/node:node_core",
        "//controlplane/catalog",
        "//dataplane/base",
        "//dataplane/obs",
        "//tests/sim/disk",
    ],
)

lightcone_cc_test(
    name = "confirmed_time_test",
    srcs = ["confirmed_time_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":fleet",
        "//controlplane/node:node_core",
        "//controlplane/catalog",
        "//dataplane/hlc",
        "//dataplane/obs",
    ],
)

lightcone_cc_library(
    name = "traffic",
    testonly = True,
    srcs = ["traffic.c"],
    hdrs = ["traffic.h"],
    deps = [
        ":fleet",
        "//controlplane/catalog",
        "//dataplane/base",
        "//txn/heat",
    ],
)

[lightcone_cc_test(
    name = name,
    size = size,
    srcs = ["growth_test.c"],
    copts = ["-DNODES=%d" % nodes],
    tags = ["full"],
    deps = [
        ":traffic",
        "//controlplane/catalog",
        "//controlplane/node:node_core",
        "//dataplane/base",
        "//dataplane/obs",
    ],
) for name, nodes, size in [
    ("growth_test", 12, "large"),
    ("large_growth_test", 64, "enormous"),
]]

lightcone_cc_test(
    name = "hosts_test",
    srcs = ["hosts_test.c"],
    deps = [
        ":fleet",
        "//controlplane/catalog",
        "//dataplane/obs",
    ],
)

lightcone_cc_test(
    name = "invariants_test",
    srcs = ["invariants_test.c"],
    deps = [
        "//storage/engine:write_buffer",
        "//storage/seglog",
        "//tests/lib:violations",
        "//tests/sim/disk",
        "//tests/sim/disk:sim_log",
        "//txn/homes",
    ],
)

lightcone_cc_test(
    name = "corruption_test",
    srcs = ["corruption_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":fleet",
        "//controlplane/node:node_core",
        "//dataplane/obs",
        "//tests/sim/disk",
    ],
)

lightcone_cc_test(
    name = "isolation_test",
    srcs = ["isolation_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":fleet",
        "//controlplane/catalog",
        "//controlplane/node:node_core",
        "//dataplane/obs",
        "//dataplane/replica",
    ],
)

lightcone_cc_test(
    name = "outage_reads_test",
    srcs = ["outage_reads_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":fleet",
        "//controlplane/catalog",
        "//controlplane/node:node_core",
        "//dataplane/base",
        "//dataplane/obs",
        "//txn/gateway",
    ],
)

lightcone_cc_test(
    name = "budgets_test",
    srcs = ["budgets_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":fleet",
        "//controlplane/catalog",
        "//controlplane/node:node_core",
        "//dataplane/base",
        "//dataplane/obs",
        "//dataplane/replica",
        "//tests/sim/disk",
    ],
)

lightcone_cc_test(
    name = "snapshot_slots_test",
    srcs = ["snapshot_slots_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":fleet",
        "//controlplane/node:node_core",
        "//controlplane/catalog",
        "//dataplane/obs",
    ],
)

lightcone_cc_test(
    name = "fence_test",
    srcs = ["fence_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":fleet",
        "//controlplane/node:node_core",
        "//controlplane/catalog",
        "//dataplane/base",
        "//dataplane/obs",
        "//txn/fence",
        "//txn/watch",
    ],
)

lightcone_cc_test(
    name = "partial_fence_test",
    srcs = ["partial_fence_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":fleet",
        "//controlplane/node:node_core",
        "//controlplane/catalog",
        "//dataplane/base",
        "//dataplane/obs",
        "//txn/command",
        "//txn/watch",
    ],
)

lightcone_cc_test(
    name = "swap_test",
    srcs = ["swap_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":fleet",
        "//controlplane/node:node_core",
        "//dataplane/obs",
        "//txn/command",
    ],
)

lightcone_cc_test(
    name = "topic_deletion_test",
    srcs = ["topic_deletion_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":fleet",
        "//controlplane/node:node_core",
        "//dataplane/base",
        "//dataplane/obs",
        "//txn/command",
        "//txn/outbox",
    ],
)

lightcone_cc_test(
    name = "migrate_test",
    srcs = ["migrate_test.c"],
    deps = [
        ":fleet",
        "//controlplane/node:node_core",
        "//dataplane/base",
        "//dataplane/obs",
    ],
)

lightcone_cc_test(
    name = "rebuild_test",
    size = "medium",
    srcs = ["rebuild_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":fleet",
        "//controlplane/node:node_core",
        "//controlplane/catalog",
        "//dataplane/obs",
        "//dataplane/replica",
        "//tests/unit/controlplane/catalog:catalog_kit",
    ],
)

[lightcone_cc_test(
    name = name,
    size = "medium",
    srcs = [
        name + ".c",
        "survivors.h",
    ],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":fleet",
        "//controlplane/catalog",
        "//controlplane/node:node_core",
        "//dataplane/obs",
    ],
) for name in [
    "last_copy_test",
    "restart_test",
    "survivors_test",
]]

[lightcone_cc_test(
    name = name,
    size = "medium",
    srcs = ["disasters_test.c"],
    args = [seeds],
    env = {"LIGHTCONE_SEEDS": "$(seeds)"} if name == "fresh_disasters_test" else {},
    tags = ["sim"] + tags,
    deps = [
        ":fleet",
        "//controlplane/catalog",
        "//controlplane/node:node_core",
        "//controlplane/operations",
        "//dataplane/base",
        "//dataplane/obs",
    ],
) for name, seeds, tags in [
    ("disasters_test", "1..400", ["full"]),
    # Regression: a survivor restarted with an old catalog, and removed the shard that it had revived.
    ("revived_shard_test", "173..173", []),
    # Regression: a merged shard that still had a leader blocked the recovery of the union forever.
    ("ceded_leader_test", "38..38", []),
    # A shard that has ceded is recovered with one voter, and waits for a third node.
    ("stalled_merge_test", "79300010..79300010", []),
    ("fresh_disasters_test", "1..20", ["manual"]),
]]

lightcone_cc_test(
    name = "progress_test",
    size = "medium",
    srcs = ["progress_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":fleet",
        "//controlplane/catalog",
        "//controlplane/node:node_core",
        "//controlplane/operations",
        "//dataplane/obs",
    ],
)

lightcone_cc_test(
    name = "catchup_test",
    size = "medium",
    srcs = ["catchup_test.c"],
    deps = [
        ":fleet",
        "//controlplane/catalog",
        "//controlplane/node:node_core",
        "//dataplane/base",
        "//dataplane/obs",
        "//dataplane/replica",
    ],
)

lightcone_cc_test(
    name = "snapshot_upgrade_test",
    size = "small",
    srcs = ["snapshot_upgrade_test.c"],
    deps = [
        ":fleet",
        "//controlplane/catalog",
        "//controlplane/node:node_core",
        "//dataplane/base",
        "//dataplane/obs",
        "//dataplane/replica",
    ],
)

lightcone_cc_test(
    name = "slow_disks_test",
    srcs = ["slow_disks_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [":fleet"],
)

lightcone_cc_test(
    name = "tombstones_test",
    size = "medium",
    srcs = [
        "merge_fixture.c",
        "merge_fixture.h",
        "tombstones_test.c",
    ],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":fleet",
        "//controlplane/catalog",
        "//controlplane/node:node_core",
    ],
)

lightcone_cc_test(
    name = "shard_merge_test",
    size = "medium",
    srcs = [
        "merge_fixture.c",
        "merge_fixture.h",
        "shard_merge_test.c",
    ],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":fleet",
        "//controlplane/catalog",
        "//controlplane/node:node_core",
        "//dataplane/obs",
        "//txn/fence",
    ],
)

lightcone_cc_test(
    name = "missed_range_test",
    size = "medium",
    srcs = [
        "merge_fixture.c",
        "merge_fixture.h",
        "missed_range_test.c",
    ],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":fleet",
        "//controlplane/catalog",
        "//controlplane/node:node_core",
        "//dataplane/obs",
    ],
)

lightcone_cc_test(
    name = "second_copy_test",
    size = "medium",
    srcs = ["second_copy_test.c"],
    deps = [
        ":fleet",
        "//controlplane/catalog",
        "//controlplane/node:node_core",
        "//dataplane/obs",
    ],
)

lightcone_cc_test(
    name = "merge_recovery_test",
    size = "medium",
    srcs = ["merge_recovery_test.c"],
    tags = ["full"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":fleet",
        "//controlplane/catalog",
        "//controlplane/node:node_core",
        "//dataplane/obs",
    ],
)

lightcone_cc_test(
    name = "home_opening_test",
    srcs = ["home_opening_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":fleet",
        "//controlplane/catalog",
        "//dataplane/obs",
        "//txn/homes",
    ],
)

lightcone_cc_test(
    name = "homes_test",
    srcs = [
        "homes_fixture.h",
        "homes_test.c",
    ],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":fleet",
        "//controlplane/catalog",
        "//controlplane/node:node_core",
        "//dataplane/base",
        "//dataplane/obs",
        "//txn/command",
        "//txn/homes",
    ],
)

lightcone_cc_test(
    name = "forget_test",
    srcs = ["forget_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":fleet",
        "//controlplane/catalog",
        "//dataplane/obs",
        "//txn/apply",
    ],
)

lightcone_cc_test(
    name = "starvation_test",
    srcs = ["starvation_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":fleet",
        "//controlplane/catalog",
        "//dataplane/obs",
        "//txn/command",
    ],
)

lightcone_cc_test(
    name = "share_test",
    srcs = ["share_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":fleet",
        "//controlplane/node:node_core",
        "//dataplane/base",
        "//dataplane/obs",
        "//dataplane/replica",
        "//txn/gateway",
    ],
)

# Figures of 64 nodes, in some minutes.
lightcone_cc_binary(
    name = "scale",
    testonly = True,
    srcs = ["scale.c"],
    deps = [
        ":fleet",
        "//controlplane/catalog",
        "//dataplane/base",
        "//dataplane/obs",
    ],
)

lightcone_cc_test(
    name = "records_test",
    srcs = ["records_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":fleet",
        "//controlplane/catalog",
        "//controlplane/node:node_core",
        "//dataplane/base",
        "//dataplane/obs",
    ],
)

lightcone_cc_library(
    name = "real_time",
    testonly = True,
    srcs = ["real_time.c"],
    hdrs = ["real_time.h"],
    deps = [
        "//dataplane/base",
        "//txn/router",
    ],
)

[lightcone_cc_test(
    name = name,
    srcs = [
        "merge_fixture.c",
        "merge_fixture.h",
        name + ".c",
    ],
    deps = [
        ":fleet",
        "//controlplane/node:node_core",
        "//dataplane/obs",
        "//txn/command",
        "//txn/gateway",
        "//txn/router",
    ],
) for name in [
    "follower_expiry_test",
    "strict_cost_test",
]]

lightcone_cc_test(
    name = "strict_test",
    srcs = [
        "merge_fixture.c",
        "merge_fixture.h",
        "strict_test.c",
    ],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":fleet",
        ":real_time",
        "//controlplane/node:node_core",
        "//dataplane/obs",
        "//txn/command",
        "//txn/gateway",
        "//txn/subscription",
    ],
)

lightcone_cc_library(
    name = "merge_fixture",
    testonly = True,
    srcs = ["merge_fixture.c"],
    hdrs = ["merge_fixture.h"],
    deps = [
        ":fleet",
        "//controlplane/catalog",
        "//controlplane/node:node_core",
        "//deploy/bazel/sys:cmocka",
    ],
)

lightcone_cc_library(
    name = "etcd_fixture",
    testonly = True,
    srcs = [
        "etcd_fixture.c",
        "merge_fixture.c",
    ],
    hdrs = [
        "etcd_fixture.h",
        "merge_fixture.h",
    ],
    deps = [
        ":fleet",
        "//controlplane/catalog",
        "//controlplane/node:node_core",
        "//deploy/bazel/sys:cmocka",
        "//api/etcd/core",
    ],
)

lightcone_cc_test(
    name = "etcd_watch_test",
    srcs = ["etcd_watch_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":etcd_fixture",
        "//dataplane/base",
        "//dataplane/obs",
        "//api/etcd/core",
        "//txn/fence",
    ],
)

lightcone_cc_test(
    name = "etcd_kv_test",
    srcs = ["etcd_kv_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":etcd_fixture",
        "//dataplane/obs",
    ],
)

lightcone_cc_library(
    name = "etcd_lease_fixture",
    testonly = True,
    srcs = ["etcd_lease_fixture.c"],
    hdrs = ["etcd_lease_fixture.h"],
    deps = [
        ":etcd_fixture",
        "//deploy/bazel/sys:cmocka",
        "//api/etcd/core",
    ],
)

lightcone_cc_test(
    name = "etcd_lease_test",
    srcs = ["etcd_lease_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":etcd_lease_fixture",
        "//dataplane/obs",
    ],
)

lightcone_cc_test(
    name = "etcd_lock_test",
    srcs = ["etcd_lock_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        ":etcd_lease_fixture",
        "//dataplane/obs",
        "//api/etcd/core",
    ],
)

lightcone_cc_test(
    name = "etcd_history_test",
    srcs = [
        "etcd_history.c",
        "etcd_history.h",
        "etcd_history_test.c",
    ],
    tags = ["full"],
    deps = [
        ":etcd_lease_fixture",
        "//controlplane/catalog",
        "//dataplane/base",
        "//dataplane/obs",
        "//api/etcd/core",
        "//api/etcd/core:schema",
    ],
)
