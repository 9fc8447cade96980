// SPDX-License-Identifier: Apache-2.0
// backup_create.h - saves one keyspace at one timestamp.
// Invariants: creating prints only warnings and progress, and reads no option.
// Ownership:  the spec is borrowed. The inventory is not reloaded, so it lacks the new backup.
// See:        docs/how-to/backup.md; tests/cluster/backup/backup_test.py
#pragma once

#include "api/toolkit/session/session.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"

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
    const struct backup_inventory *inventory;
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
// The caller deinitializes *out, whatever the status. out->id is empty if there is nothing to
// resume.
NODISCARD enum status backup_create(struct cli *cli, const struct backup_create *spec,
                                    struct backup_manifest *out, struct err *err);
// Returns the id that a manifest records in place of a pin that the caller keeps.
uint64_t backup_pin_alias(uint64_t pin, uint64_t timestamp);
// Opens the store that --to names for writing, and checks that its backups use the same key.
NODISCARD enum status backup_create_open(struct cli *cli, struct backup_inventory *out,
                                         struct err *err);
void backup_create_print(struct cli *cli, const struct backup_manifest *backup);
// Returns the advice for a backup that has begun and failed.
const char *backup_create_hint(enum status failure);

// `backup create --all`. The spec's session has no keyspace. Reports the result or the failure.
// With `only`, saves the homes of that keyspace in the same way, without a CLUSTER file.
enum cli_exit backup_cluster_create(struct cli *cli, const struct backup_create *spec,
                                    const char *only);

// Applies backup_legacy_check_records to the last segment after the base, and returns its epoch, or
// else that of the base.
NODISCARD enum status backup_check_log_end(const struct backup_log *log,
                                           const struct backup_manifest *base, uint64_t *out_epoch,
                                           struct err *err);

// --- Tells the cluster how recent its backups are, so that it can raise the alert.
// Invariants: only a finished backup or a durable segment moves the time that is reported.
// Thread:     any.
// See:        docs/OPERATIONS.md "JobStalled"; tests/cluster/backup/backup_catalog_test.py

// Reports the progress of a continuous backup. A failure is ignored: the next segment reports
// again.
void backup_alert_follow(const struct session *session, uint64_t pin, uint64_t saved);
// Ends the alerts that the session's keyspace has inherited from logs in this store. A failure is
// ignored likewise. *foreign starts as 0, and remembers the alerts of other stores between calls.
void backup_alert_take_over(const struct session *session, struct store *store,
                            const char *cluster_id, uint64_t *foreign);

// Both do nothing without --alert-after, and apply to the session's keyspace, or to all if it has
// none. The first starts the clock before a backup, unless it is running. The second reloads the
// inventory after a backup, and reports the backups that are new in it.
NODISCARD enum status backup_alert_expect(struct cli *cli, const struct session *session,
                                          struct err *err);
void backup_alert_confirm(struct cli *cli, const struct session *session,
                          struct backup_inventory *inventory);

// Returns the monitored backups of the session's keyspace as a new array, or NULL and the error.
// Each has "id", "kind", "saved_until", "due" if it is scheduled, and "pinned_until" if its
// follower may be running.
json_t *backup_alert_list(const struct session *session, struct err *err);
