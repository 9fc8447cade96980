# SPDX-License-Identifier: Apache-2.0
# Lightcone builds offline, with Debian 12's bazel-bootstrap (4.2.3). Every external repository that
# this Bazel insists on is either a directory of ours or one that a Debian package installs.
workspace(name = "lightcone")

load("//deploy/bazel:repositories.bzl", "lightcone_repositories")

lightcone_repositories()
