# SPDX-License-Identifier: Apache-2.0
"""The repositories that Debian 12's Bazel would download, made of local folders instead.

Lightcone's WORKSPACE calls lightcone_repositories, and so does that of a project that builds
against Lightcone (docs/how-to/c-library.md).
"""

def _own_folder(context):
    here = context.path(Label("//deploy/bazel:repositories.bzl")).dirname
    for entry in here.get_child(context.name).readdir():
        context.symlink(entry, entry.basename)

# local_repository cannot name a folder inside another repository.
_own_repository = repository_rule(_own_folder, local = True)

def lightcone_repositories():
    """Defines the stand-ins in deploy/bazel, and the repositories of Debian's bazel-* packages."""
    _own_repository(name = "lightcone_rules")
    _own_repository(name = "rules_cc")
    _own_repository(name = "remote_coverage_tools")
    native.local_repository(name = "rules_java", path = "/usr/share/bazel/rules/java")
    native.local_repository(name = "rules_proto", path = "/usr/share/bazel/rules/proto")
    native.local_repository(name = "platforms", path = "/usr/share/bazel/tools/platforms")
