// SPDX-License-Identifier: Apache-2.0
// command_backup.h - what the backup alert makes of a shard's backup statuses and pins.
// Invariants: the id of a continuous backup is its pin's, a random odd number. A status that a swap
//             has inherited has an even id.
// Ownership:  values.
// Thread:     pure.
// See:        docs/internals/protocols/backup.md; tests/unit/txn/apply/apply_retain_test.c
#pragma once

#include "txn/command/command_retain.h"

enum {
    COMMAND_BACKUP_SCHEDULE = 1,
    // The followers of a replaced keyspace that had only a pin, as in release 0.3. They never
    // release an inherited status, so the shard drops this one once it has a follower of its own.
    COMMAND_BACKUP_INHERITED = 2,
};

static inline bool command_backup_is_inherited(uint64_t id) {
    return id % 2 == 0;
}

// Returns the id under which a swap copies the status of a follower. It names the replaced keyspace
// and most of the pin's id, so a later follower can tell whether its store has that log.
static inline uint64_t command_backup_inherited_id(uint32_t keyspace, uint64_t pin) {
    return (uint64_t)keyspace << 32 | (pin & (UINT32_MAX - 1));
}

// Returns the replaced keyspace in such an id, or 0 for any other id.
static inline uint32_t command_backup_predecessor(uint64_t id) {
    return command_backup_is_inherited(id) ? (uint32_t)(id >> 32) : 0;
}

// Lowers worst->saved to the slowest continuous backup, and worst->due to the deadline of the next
// scheduled one. Zero stands for no such backup.
void command_backup_add(struct command_backup *worst, const struct command_held *held);

// The statuses that a swap copies to the new keyspace. Some may have neither `saved` nor `due`.
struct command_backups {
    uint32_t count;
    struct command_backup items[COMMAND_BACKUPS_MAX + 2];
};
// `held` is that of the keyspace's first shard. The schedule comes last.
void command_backup_bequeath(uint32_t keyspace, const struct command_held *held,
                             struct command_backups *out);
