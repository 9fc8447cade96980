# SPDX-License-Identifier: Apache-2.0
# liblightcone for programs outside this repository: one header and a shared library.
load("@lightcone_rules//:defs.bzl", "cc_binary", "cc_library")
load("//deploy/bazel:defs.bzl", "lightcone_headers")

package(default_visibility = ["//visibility:public"])

lightcone_headers(
    name = "sources",
    library = "//api/client",
)

genrule(
    name = "header",
    srcs = [
        "header.py",
        "lightcone.h.in",
        ":sources",
    ],
    outs = [
        "include/lightcone.h",
        "exports.lds",
    ],
    cmd = "python3 $(location header.py) $(location lightcone.h.in) $(OUTS) $(SRCS)",
)

# Links no jemalloc: the allocator is the program's choice.
cc_binary(
    name = "liblightcone.so.0",
    linkopts = [
        "-fno-lto",
        "-Wl,-soname,liblightcone.so.0",
        "-Wl,--version-script=$(location exports.lds)",
    ],
    linkshared = True,
    deps = [
        "exports.lds",
        "//api/client",
    ],
)

# #include <lightcone.h>
cc_library(
    name = "public",
    srcs = ["liblightcone.so.0"],
    hdrs = ["include/lightcone.h"],
    includes = ["include"],
)
