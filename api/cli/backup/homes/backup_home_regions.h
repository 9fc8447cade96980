// SPDX-License-Identifier: Apache-2.0
// backup_home_regions.h - decides whether a restore creates an active-active keyspace, and where.
// Invariants: without --homes or --ignore-policy, no home is placed in a region that neither the
//             source nor the replaced keyspace had.
// Ownership:  arguments are borrowed.
// Thread:     one.
// See:        docs/how-to/restore.md; tests/cluster/regions/homes_backup_test.py
#pragma once

#include "api/cli/backup/backup_home.h"
#include "api/cli/backup/backup_restore.h"

// Lists the regions of the new homes, which have no ids yet; none = the keyspace is ordinary.
// FAILED_PRECONDITION: no saved region has a live node.
NODISCARD enum status backup_home_regions(struct cli *cli, const struct session *session,
                                          const struct backup_restore *order,
                                          struct backup_homes *out, struct err *err);
