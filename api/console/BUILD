# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

# The files of page/ as a table of C.
genrule(
    name = "files",
    srcs = glob(["page/*"]),
    outs = ["console_files.c"],
    cmd = """
{
    echo '#include "api/console/console_internal.h"'
    echo 'const struct console__file console__files[] = {'
    for file in $(SRCS); do
        echo "{\\"$${file##*/}\\", $$(wc -c < $$file), (const uint8_t[]){"
        od -An -v -tx1 $$file | sed 's/ \\([0-9a-f][0-9a-f]\\)/0x\\1,/g'
        echo '}},'
    done
    echo '{NULL, 0, NULL}};'
} > $@
""",
)

lightcone_cc_library(
    name = "console",
    srcs = [
        "console.c",
        "console_files.c",
        "console_internal.h",
    ],
    hdrs = ["console.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//api/http:listen",
        "//dataplane/base",
        "//deploy/bazel/sys:microhttpd",
        "//deploy/bazel/sys:openssl",
    ],
)

filegroup(
    name = "page_files",
    srcs = glob(["page/*"]),
    visibility = ["//tests:__subpackages__"],
)
