# SPDX-License-Identifier: Apache-2.0
# The libraries that Debian installs, one target each. Headers live in /usr/include, which every
# compiler treats as a system directory; so the targets only say what to link.
# Why each is here, and who may include it: docs/internals/dependencies.md.
load("@lightcone_rules//:defs.bzl", "cc_library")

package(default_visibility = ["//visibility:public"])

[cc_library(
    name = name,
    linkopts = linkopts,
) for name, linkopts in {
    "curl": ["-lcurl"],
    "edit": ["-ledit"],
    "expat": ["-lexpat"],
    "gnutls": ["-lgnutls"],
    "grpc": [
        "-lgrpc",
        "-lgpr",
    ],
    "isal": ["-lisal"],
    "jansson": ["-ljansson"],
    "m": ["-lm"],
    "microhttpd": ["-lmicrohttpd"],
    "openssl": [
        "-lssl",
        "-lcrypto",
    ],
    "popt": ["-lpopt"],
    "protobuf_c": ["-lprotobuf-c"],
    "pthread": ["-pthread"],
    "rdkafka": ["-lrdkafka"],
    "sqlite": ["-lsqlite3"],
    "unistring": ["-lunistring"],
    "uv": ["-luv"],
    "xxhash": ["-lxxhash"],
    "yaml": ["-lyaml"],
    "z": ["-lz"],
    "zstd": ["-lzstd"],
}.items()]

# cmocka 2 deprecates macros whose replacements Debian's version lacks. The misspelling is cmocka's.
cc_library(
    name = "cmocka",
    defines = ["CMOCKA_DISABLE_DEPRECTATION_WARNINGS"],
    linkopts = ["-lcmocka"],
)

# A linker script with the archives of gRPC and its dependencies, for `fast_start` in defs.bzl.
genrule(
    name = "grpc_archives",
    outs = ["grpc.lds"],
    cmd = "echo 'GROUP(' $$(dirname $$(cc -print-file-name=libgrpc.a))/lib{grpc,gpr,upb,address_sorting,re2,absl_*}.a ')' > $@",
    tags = ["no-cache"],
)

# std::condition_variable::wait. Its newer version only adds thread cancellation, and RHEL 9 lacks it.
WAIT = "_ZNSt18condition_variable4waitERSt11unique_lockISt5mutexE"

# The system's RocksDB, with three libc calls redirected to storage/engine/rocksdb_io.c. Run
# `bazel clean` after upgrading librocksdb-dev.
genrule(
    name = "rocksdb_archive",
    outs = ["librocksdb_redirected.a"],
    cmd = "objcopy %s $$(cc -print-file-name=librocksdb.a) $@" % " ".join([
        "--redefine-sym %s=rocksdb_io__%s" % (call, call)
        for call in [
            "open",
            "statvfs",
            "write",
        ]
    ] + ["--redefine-sym %s=%s@GLIBCXX_3.4.11" % (WAIT, WAIT)]) + """
        grep -q rocksdb_io__statvfs $@ || { echo 'RocksDB no longer calls statvfs: update storage/engine/rocksdb_io.c' >&2; exit 1; }
    """,
    tags = ["no-cache"],
)

# Static linking also avoids the PLT and __tls_get_addr in RocksDB's inner loops.
cc_library(
    name = "rocksdb_static",
    srcs = [":rocksdb_archive"],
    linkopts = [
        "-lsnappy",
        "-lz",
        "-lbz2",
        "-llz4",
        "-lzstd",
        "-lstdc++",
    ],
    linkstatic = True,
)

# Sanitizers recognize uninstrumented code by its module.
cc_library(
    name = "rocksdb_shared",
    linkopts = ["-lrocksdb"],
)

cc_library(
    name = "rocksdb",
    deps = select({
        "//deploy/bazel:asan": [":rocksdb_shared"],
        "//deploy/bazel:tsan": [":rocksdb_shared"],
        "//conditions:default": [":rocksdb_static"],
    }),
)

# The allocator of every program (the macros add it); a sanitizer brings its own instead.
# LIGHTCONE_JEMALLOC tells dataplane/base/mem.c whether <jemalloc/jemalloc.h> may be used.
cc_library(
    name = "jemalloc",
    defines = select({
        "//deploy/bazel:asan": ["LIGHTCONE_JEMALLOC=0"],
        "//deploy/bazel:tsan": ["LIGHTCONE_JEMALLOC=0"],
        "//conditions:default": ["LIGHTCONE_JEMALLOC=1"],
    }),
    linkopts = select({
        "//deploy/bazel:asan": [],
        "//deploy/bazel:tsan": [],
        "//conditions:default": ["-ljemalloc"],
    }),
)
