// SPDX-License-Identifier: Apache-2.0
// backup_create.h - saves one keyspace at one timestamp.
// Invariants: creating prints only warnings and progress, and reads no option.
// Ownership:  the order is borrowed. The shelf is not reloaded, so it lacks the new backup.
// Thread:     one.
// See:        docs/how-to/backup.md; tests/cluster/backup/backup_test.py
#pragma once

#include "api/cli/backup/backup_live.h"

#define BACKUP_CREATE_LOST_SHARD                                                                  \
    "if `lightcone cluster status` shows a lost shard, recover it, or restore the keyspace with " \
    "--replace --swap"

#define BACKUP_TO_OPTION                                                                     \
    {                                                                                        \
        .name = "to", .kind = ARGS_TEXT, .placeholder = "DIR",                               \
        .help = "backup destination: a directory (created if missing) or s3://BUCKET/PREFIX" \
    }

// The default size of a backup's files.
#define BACKUP_OBJECT_SIZE      64000000
#define BACKUP_OBJECT_SIZE_TEXT "64MB"

struct backup_create {
    const struct session *session;  // of the keyspace
    const struct backup_shelf *shelf;
    const char *since;  // "last" or an id; NULL = a full backup
    bool resume;
    bool compress;
    bool rows_only;  // no effects and outcomes
    uint64_t rate;
    uint64_t object_size;
    // Both or neither: a pin that the caller has set with `pin_effects`, and a timestamp that it
    // holds. Only a backup of that timestamp is resumed.
    uint64_t pin;
    uint64_t timestamp;
    bool takes_pin;             // the backup renews that pin, and releases it when it is finished
    const json_t *positions;    // with `pin`: from backup_home_positions, before that timestamp
    void (*on_row)(void *ctx);  // may be NULL
    void *ctx;
};
// The caller ends *out, whatever the status. out->id is empty if there is nothing to resume.
NODISCARD enum status backup_create(struct cli *cli, const struct backup_create *order,
                                    struct backup_manifest *out, struct err *err);
// Returns the id that a manifest records in place of a pin that the caller keeps.
uint64_t backup_pin_alias(uint64_t pin, uint64_t timestamp);
// Opens the store that --to names for writing, and checks that its backups use the same key.
NODISCARD enum status backup_create_open(struct cli *cli, struct backup_shelf *out,
                                         struct err *err);
void backup_create_print(struct cli *cli, const struct backup_manifest *backup);
// Returns the advice for a backup that has begun and failed.
const char *backup_create_hint(enum status failure);
