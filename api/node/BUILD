load("//deploy/bazel:defs.bzl", "lightcone_cc_binary", "lightcone_cc_library")

package(default_visibility = ["//visibility:public"])

# Judges how much room is left on the disks.
lightcone_cc_library(
    name = "node_room",
    srcs = ["node_room.c"],
    hdrs = ["node_room.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//controlplane/node:node_core",
        "//dataplane/base",
        "//dataplane/obs",
        "//dataplane/replica",
        "//dataplane/shard",
    ],
)

# Judges whether others can reach what a node announces.
lightcone_cc_library(
    name = "node_address",
    srcs = ["node_address.c"],
    hdrs = ["node_address.h"],
    visibility = ["//visibility:public"],
    deps = ["//dataplane/transport"],
)

# Judges whose data directory is an old copy.
lightcone_cc_library(
    name = "node_origin",
    srcs = ["node_origin.c"],
    hdrs = ["node_origin.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/hlc",
        "//dataplane/shard",
    ],
)

# The file of the clock's mark.
lightcone_cc_library(
    name = "node_mark",
    srcs = ["node_mark.c"],
    hdrs = ["node_mark.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/hlc",
    ],
)

lightcone_cc_library(
    name = "join",
    srcs = ["join.c"],
    hdrs = ["join.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//controlplane/catalog",
        "//dataplane/base",
        "//dataplane/codec",
    ],
)

lightcone_cc_library(
    name = "node",
    srcs = glob(
        [
            "node*.c",
            "node_internal.h",
        ],
        exclude = [
            "node_address.c",
            "node_mark.c",
            "node_origin.c",
            "node_room.c",
        ],
    ),
    hdrs = [
        "node.h",
        "node_encryption.h",
        "node_monitor.h",
        "node_rewrite.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        ":identity",
        ":join",
        ":keyring",
        ":node_address",
        ":node_mark",
        ":node_origin",
        ":node_room",
        "//api/proto:job",
        "//api/proto:lightcone",
        "//controlplane/catalog",
        "//controlplane/node:node_core",
        "//dataplane/base",
        "//dataplane/base:memory_shares",
        "//dataplane/loop",
        "//dataplane/obs",
        "//dataplane/tls",
        "//dataplane/transport",
        "//storage/engine",
        "//storage/engine:ballast",
        "//storage/engine:rocksdb_engine",
        "//storage/engine:write_buffer",
        "//storage/raftlog",
        "//storage/seglog",
        "//storage/seglog:seglog_posix",
        "//txn/gateway",
        "//txn/heat",
    ],
)

# The settings of a node from YAML.
lightcone_cc_library(
    name = "config",
    srcs = glob([
        "config*.c",
        "config_internal.h",
    ]),
    hdrs = ["config.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/base:memory_shares",
        "//dataplane/obs",
        "//deploy/bazel/sys:yaml",
    ],
)

# The data directory: lock and identity.
lightcone_cc_library(
    name = "identity",
    srcs = ["identity.c"],
    hdrs = ["identity.h"],
    visibility = ["//visibility:public"],
    deps = [
        ":join",
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/shard",
    ],
)

# The keys of an encrypted data directory.
lightcone_cc_library(
    name = "keyring",
    srcs = [
        "keyring.c",
        "master_keys.c",
    ],
    hdrs = [
        "keyring.h",
        "master_keys.h",
    ],
    deps = [
        ":identity",
        "//dataplane/base",
        "//dataplane/codec",
        "//deploy/bazel/sys:openssl",
        "//storage/cipher",
    ],
)

lightcone_cc_binary(
    name = "reference_tables",
    srcs = ["reference_tables.c"],
    visibility = ["//deploy/reference:__pkg__"],
    deps = [
        ":config",
        "//controlplane/catalog",
        "//dataplane/base",
        "//dataplane/obs",
    ],
)

exports_files(
    ["config_schema.c"],
    visibility = ["//tests:__subpackages__"],
)
