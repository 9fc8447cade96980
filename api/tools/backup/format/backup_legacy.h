// SPDX-License-Identifier: Apache-2.0
// backup_legacy.h - what backups from old releases and old clusters lack.
// Ownership:  arguments are borrowed.
// See:        tests/cluster/backup/backup_catalog_test.py; tests/upgrade
#pragma once

#include "api/tools/backup/format/backup_format.h"

// A snapshot of names has this flag if its cluster did not record the times of renames.
#define BACKUP_LEGACY_UNSTAMPED "unstamped"
bool backup_legacy_is_unstamped(const json_t *snapshot);

// Release 0.3 saves only the values of records. FAILED_PRECONDITION: it wrote this backup of an
// etcd keyspace, so nothing may be added to it.
NODISCARD enum status backup_legacy_check_records(const struct backup_manifest *backup,
                                                  struct err *err);
// Turns a row of such a backup into a new record without a lease. `value` holds its value.
void backup_legacy_add_metadata(struct store_row *row, struct buf *value);
