# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

lightcone_cc_test(
    name = "config_test",
    srcs = ["config_test.c"],
    deps = [
        "//api/node:config",
        "//dataplane/base",
        "//dataplane/obs",
    ],
)

lightcone_cc_test(
    name = "config_instance_test",
    srcs = ["config_instance_test.c"],
    deps = [
        "//api/node:config",
        "//tests/unit/storage/engine:scratch_dir",
    ],
)

lightcone_cc_test(
    name = "config_meaning_test",
    srcs = ["config_meaning_test.c"],
    deps = [
        "//api/node:config",
        "//dataplane/base",
    ],
)

lightcone_cc_test(
    name = "identity_test",
    srcs = ["identity_test.c"],
    deps = [
        "//api/node:identity",
        "//api/node:join",
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/shard",
    ],
)

lightcone_cc_test(
    name = "keyring_test",
    srcs = ["keyring_test.c"],
    waits = True,
    deps = [
        "//api/node:keyring",
        "//tests/unit/storage/engine:scratch_dir",
    ],
)

lightcone_cc_test(
    name = "node_room_test",
    srcs = ["node_room_test.c"],
    deps = ["//api/node:node_room"],
)

lightcone_cc_test(
    name = "node_mark_test",
    srcs = ["node_mark_test.c"],
    deps = [
        "//api/node:node_mark",
        "//dataplane/base",
        "//dataplane/hlc",
    ],
)

lightcone_cc_test(
    name = "node_origin_test",
    srcs = ["node_origin_test.c"],
    deps = [
        "//api/node:node_origin",
        "//dataplane/hlc",
        "//dataplane/shard",
    ],
)

lightcone_cc_test(
    name = "node_address_test",
    srcs = ["node_address_test.c"],
    deps = ["//api/node:node_address"],
)

lightcone_cc_test(
    name = "migrate_log_test",
    srcs = ["migrate_log_test.c"],
    visibility = ["//tests/mutants:__pkg__"],
    deps = [
        "//api/node/migrate:migrate_log",
        "//dataplane/codec",
        "//tests/sim/disk",
        "//tests/sim/disk:sim_log",
    ],
)
