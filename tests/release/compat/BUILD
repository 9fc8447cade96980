# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:defs.bzl", "cluster_test", "script_test")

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
        "//api/toolkit/base:cli.h",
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
