// SPDX-License-Identifier: Apache-2.0
// backup_alert.h - tells the cluster how recent its backups are, so that it can raise the alert.
// Invariants: only a finished backup or a durable segment moves the time that is reported.
// Ownership:  arguments are borrowed.
// Thread:     any.
// See:        docs/how-to/backup.md "Monitor backups"; tests/cluster/backup/backup_catalog_test.py
#pragma once

#include "api/cli/backup/format/backup_shelf.h"
#include "api/cli/session/session.h"

// Reports the progress of a continuous backup. A failure is ignored: the next segment reports
// again, and below cluster version 12 the pin alone shows the lag.
void backup_alert_follow(const struct session *session, uint64_t pin, uint64_t saved);
// Ends the alerts that the session's keyspace has inherited from logs in this store. A failure is
// ignored likewise. *foreign starts as 0, and remembers the alerts of other stores between calls.
void backup_alert_take_over(const struct session *session, struct backup_store *store,
                            const char *cluster_id, uint64_t *foreign);

// Both do nothing without --alert-after, and apply to the session's keyspace, or to all if it has
// none. The first starts the clock before a backup, unless it is running. The second reloads the
// shelf after a backup, and reports the backups that are new on it.
NODISCARD enum status backup_alert_expect(struct cli *cli, const struct session *session,
                                          struct err *err);
void backup_alert_confirm(struct cli *cli, const struct session *session,
                          struct backup_shelf *shelf);

// Returns the monitored backups of the session's keyspace as a new array, or NULL and the error.
// Each has "id", "kind", "saved_until", and "due" if it is scheduled.
json_t *backup_alert_list(const struct session *session, struct err *err);
