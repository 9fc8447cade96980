// SPDX-License-Identifier: Apache-2.0
// replica_repair.h - removes unreadable log entries whose effects the data store has flushed.
// Invariants: a repair is a trim. The log's last index, last term, ceiling and vote do not change.
// Ownership:  the table, see replica_table.h.
// Thread:     the shard loop.
// See:        docs/internals/protocols/replication.md "Corruption"; tests/sim/corruption_test.c
#pragma once

#include "dataplane/replica/replica_table.h"

enum replica_repair {
    REPLICA_REPAIR_NONE,
    REPLICA_REPAIR_WAITING,  // an unreadable entry has yet to be applied or replaced by a snapshot
    REPLICA_REPAIR_NEEDS_FLUSH,
};

// Takes time linear in the number of replicas.
enum replica_repair replica_table_repair_state(const struct replica_table *self);
// Records in each log what the latest flush covers. Precedes replica_table_flush_done.
void replica_table_checkpoint(struct replica_table *self);
// Trims the unreadable entries that those checkpoints cover.
void replica_table_repair(struct replica_table *self);
