# SPDX-License-Identifier: Apache-2.0
"""Checks that released Bazel labels and include paths still work."""

load("//deploy/bazel:defs.bzl", "lightcone_cc_binary")

def released_paths(label, function, headers):
    """Builds a program that depends only on `label`, includes `headers` from its package, and links `function`."""
    package, target = label.split(":")
    name = "uses_" + target
    lines = ['#include "%s/%s.h"' % (package, header.strip()) for header in headers.split(" ") if header.strip()]
    lines += ["void (*used)(void) = (void (*)(void))%s;" % function, "int main(void) { return !used; }"]
    native.genrule(name = name + "_source", outs = [name + ".c"], cmd = "echo '%s' >$@" % "\n".join(lines))
    lightcone_cc_binary(name = name, srcs = [name + ".c"], deps = ["//" + label])
