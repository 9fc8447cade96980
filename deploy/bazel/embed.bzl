# SPDX-License-Identifier: Apache-2.0
"""Embeds files in a program."""

load(":defs.bzl", "lightcone_cc_library")

def lightcone_embedded_files(name, srcs):
    """A C library with the contents of `srcs`.

    "<package>/<name>.embed.h" declares `const struct <name> <name>[]`. Each entry has a file's base
    `name`, `size` and `data`. The table ends with a NULL name.
    """
    native.genrule(
        name = name + "_gen",
        srcs = srcs,
        outs = [name + ".embed.c", name + ".embed.h"],
        cmd = """
cat > $(location {name}.embed.h) <<END
#pragma once
#include <stddef.h>
#include <stdint.h>
struct {name} {{ const char *name; size_t size; const uint8_t *data; }};
extern const struct {name} {name}[];
END
{{
    echo '#include "{package}/{name}.embed.h"'
    echo 'const struct {name} {name}[] = {{'
    for file in $(SRCS); do
        echo "{{\\"$${{file##*/}}\\", $$(wc -c < $$file), (const uint8_t[]){{"
        od -An -v -tx1 $$file | sed 's/ \\([0-9a-f][0-9a-f]\\)/0x\\1,/g'
        echo '}}}},'
    done
    echo '{{NULL, 0, NULL}}}};'
}} > $(location {name}.embed.c)
""".format(name = name, package = native.package_name()),
    )
    lightcone_cc_library(name = name, srcs = [name + ".embed.c"], hdrs = [name + ".embed.h"])
