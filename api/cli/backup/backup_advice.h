// SPDX-License-Identifier: Apache-2.0
// backup_advice.h - warns a restore of data in the store that its source lacks.
// Invariants: only prints; a store that cannot be listed gives no warning.
// Ownership:  arguments are borrowed.
// Thread:     one.
// See:        docs/how-to/restore.md; tests/cluster/backup/backup_follow_test.py
#pragma once

#include "api/cli/backup/format/backup_shelf.h"

// `backup` is the item of the shelf that the options of `backup restore` have chosen.
void backup_advise(struct cli *cli, const struct backup_shelf *shelf,
                   const struct backup_manifest *backup, bool until_latest);
