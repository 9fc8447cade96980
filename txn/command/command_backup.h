// SPDX-License-Identifier: Apache-2.0
// command_backup.h - what the backup alert makes of a shard's backup statuses and pins.
// Invariants: the id of a continuous backup is its pin's, a random odd number.
// Ownership:  values.
// Thread:     pure.
// See:        docs/internals/protocols/backup.md; tests/unit/txn/apply/apply_retain_test.c
#pragma once

#include "txn/command/command_retain.h"

enum {
    COMMAND_BACKUP_SCHEDULE = 1,
    // The continuous backups of the keyspace that this one has replaced, until it has its own.
    COMMAND_BACKUP_INHERITED = 2,
};

// Lowers worst->saved to the slowest continuous backup, and worst->due to the deadline of the next
// scheduled one. Zero stands for no such backup.
void command_backup_add(struct command_backup *worst, const struct command_held *held);
