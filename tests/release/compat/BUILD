# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:defs.bzl", "cluster_test", "script_test")
load(":paths.bzl", "released_paths")

[script_test(
    name = name,
    src = name + ".py",
    data = glob(
        [
            "*.py",
            "baseline/*/*",
            "breaks.txt",
        ],
        exclude = ["*_test.py"],
    ) + [
        "//:clients",
        "//api/cli/base:cli.h",
        "//api/cli:lightcone",
        "//api/client/public:include/lightcone.h",
        "//api/client/public:liblightcone.so.0",
        "//api/daemon:lightconed",
        "//api/node:config_schema.c",
        "//api/proto:schemas",
        "//controlplane/catalog:catalog_settings.c",
        "//dataplane/obs:metrics_list.h",
    ],
) for name in [
    "checkers_test",
    "compat_test",
]]

cluster_test(
    name = "output_test",
    data = ["output.py"] + glob(["baseline/*/output.txt"]),
)

# Released labels whose headers have moved, with those headers and one of their functions.
MOVED = {
    "api/cli:cli": ("cli_run", """
        admin_json args backup_folder backup_live backup_manifest backup_restore backup_rows batch bulk cli dev_cluster
        dev_config dev_ports dev_process dev_region dev_relay digest input interrupt journal json_text keyset lifetime lines
        moment output pipeline progress range read_options retain rows rows_file sample secrets session shard_order sink
        suggest table text"""),
    "api/node:node": ("node_core_turn", "node node_core node_watchdog"),
    "api/node:node_core": ("node_core_turn", """
        node_backlog node_clock node_core node_health node_operations node_ready node_recover node_skew node_split node_survey"""),
    "api/node:node_watchdog": ("node_watchdog_init", "node_watchdog"),
}

[released_paths(label, function, headers) for label, (function, headers) in MOVED.items()]
