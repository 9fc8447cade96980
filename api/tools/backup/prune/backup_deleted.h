// SPDX-License-Identifier: Apache-2.0
// backup_deleted.h - what has become of the keyspaces in a store, for `backup prune`.
// Invariants: a keyspace counts as erased only if the latest snapshot of the catalog history lacks
//             it, and is later than all its backups. Until that erasure, it can be undeleted.
// Ownership:  arguments are borrowed. The result outlives a reload of the inventory.
// Thread:     one.
// See:        docs/how-to/backup.md "Remove old backups";
//             tests/cluster/backup/backup_catalog_test.py
#pragma once

#include "api/tools/backup/format/backup_format.h"

enum backup_fate {
    BACKUP_FATE_UNKNOWN,  // or it was deleted too recently
    BACKUP_FATE_NEEDED,   // it exists or may exist, or is a removed home with the only backup
    BACKUP_FATE_MISSING,  // from the catalog, without proof of its deletion
    BACKUP_FATE_ERASED,   // and was deleted before the cutoff
};

struct backup_verdict {
    char cluster_id[BACKUP_CLUSTER_ID_SIZE];
    uint32_t keyspace_id;
    char keyspace[BACKUP_NAME_SIZE];  // as in its last backup
    uint64_t timestamp;               // of that backup
    enum backup_fate fate;
};

struct backup_deleted {
    struct backup_verdict *items;
    size_t count;
    struct err unreadable;  // a snapshot that has prevented a verdict
};

// The cutoff is `age_us` ago. The caller deinitializes *out, whatever the status.
NODISCARD enum status backup_deleted_find(const struct backup_inventory *inventory, uint64_t age_us,
                                          struct backup_deleted *out, struct err *err);
void backup_deleted_deinit(struct backup_deleted *self);
// Returns the verdict on the keyspace of a backup. Never NULL.
const struct backup_verdict *backup_deleted_verdict(const struct backup_deleted *self,
                                                    const struct backup_manifest *backup);
