# SPDX-License-Identifier: Apache-2.0
"""@lightcone_rules for Debian's Bazel: its native rules. Those for Bazel 9 are in deploy/conda/rules."""

cc_library = native.cc_library
cc_binary = native.cc_binary
cc_test = native.cc_test
sh_test = native.sh_test

def cc_headers(library):
    return library[CcInfo].compilation_context.headers
