// SPDX-License-Identifier: Apache-2.0
// release.h - the version of the programs and packages. cluster_version.h numbers the formats.
// Invariants: major.minor; deploy/package reads it from this file.
// Ownership:  a constant.
// Thread:     any.
// See:        docs/how-to/upgrade.md "Upgrades"
#pragma once

#define RELEASE_VERSION "0.6"

// "unknown" unless deploy/package built the program. Link //dataplane/base:commit to use it.
extern const char release_commit[];
