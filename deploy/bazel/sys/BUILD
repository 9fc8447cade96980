# SPDX-License-Identifier: Apache-2.0
# The libraries that Debian installs, one target each. Headers live in /usr/include, which every
# compiler treats as a system directory; so the targets only say what to link.
# Why each is here, and who may include it: docs/internals/dependencies.md.
package(default_visibility = ["//visibility:public"])

[cc_library(
    name = name,
    linkopts = linkopts,
) for name, linkopts in {
    "bsd": ["-lbsd"],
    "cmocka": ["-lcmocka"],
    "curl": ["-lcurl"],
    "edit": ["-ledit"],
    "expat": ["-lexpat"],
    "grpc": [
        "-lgrpc",
        "-lgpr",
    ],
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
    "uthash": [],  # headers only
    "uv": ["-luv"],
    "xxhash": ["-lxxhash"],
    "yaml": ["-lyaml"],
    "z": ["-lz"],
    "zstd": ["-lzstd"],
}.items()]

# Release builds link RocksDB statically, which avoids the PLT and __tls_get_addr in its inner loops.
# Test builds link faster with the shared library.
cc_library(
    name = "rocksdb",
    linkopts = select({
        "//deploy/bazel:no_lto": ["-lrocksdb"],
        "//conditions:default": [
            "-l:librocksdb.a",
            "-lsnappy",
            "-lz",
            "-lbz2",
            "-llz4",
            "-lzstd",
            "-lstdc++",
        ],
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
