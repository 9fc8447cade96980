// SPDX-License-Identifier: Apache-2.0
// backup_mode.h - decides whether a restore creates an ordinary, strict or record keyspace.
// Invariants: a name never loses its mode, and records are restored only as records. The staging
//             keyspace of an in-place restore has the mode of its target.
// Ownership:  values.
// Thread:     any.
// See:        docs/how-to/restore.md; tests/cluster/admin/keyspace_modes_test.py
#pragma once

#include "api/cli/backup/backup_restore.h"
#include "api/cli/backup/format/backup_log.h"

struct backup_mode {
    bool strict;
    bool records;
};

// The session's keyspace is the one to replace, or 0. `to_homes` means that the result is to be
// active-active. Fails with FAILED_PRECONDITION if no mode fits.
NODISCARD enum status backup_mode_choose(const struct backup_restore *order,
                                         const struct session *target, bool to_homes,
                                         struct backup_mode *out, struct err *err);

// Release 0.3 saves only the values of records. Both fail with FAILED_PRECONDITION if it wrote the
// backup, or the last segment after the base, so that nothing is added to those.
NODISCARD enum status backup_mode_check(const struct backup_manifest *backup, struct err *err);
NODISCARD enum status backup_mode_check_log(const struct backup_log *log,
                                            const struct backup_manifest *base, struct err *err);
