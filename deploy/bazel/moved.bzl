# SPDX-License-Identifier: Apache-2.0
"""Keeps the released include paths of headers that have moved to another package."""

def moved_headers(paths):
    """Generates forwarding headers in this package, and returns their names for `hdrs`.

    They exist for other projects only: the lint rejects an include of one.

    Args:
      paths: the current paths. Each header keeps its file name.
    """
    return [moved_header(path.rpartition("/")[2], [path]) for path in paths]

def moved_header(name, paths):
    """Generates the header `name`, which includes all of `paths`, and returns `name`."""
    native.genrule(
        name = name + "_forward",
        outs = [name],
        cmd = """printf '#include "%s"\\n' {} >$@""".format(" ".join(paths)),
        visibility = ["//visibility:private"],
    )
    return name
