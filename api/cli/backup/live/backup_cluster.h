// SPDX-License-Identifier: Apache-2.0
// backup_cluster.h - a cluster backup: an ordinary backup of each keyspace at one timestamp, and a
// CLUSTER file with their list, the settings, grants and token hashes.
// Invariants: the file is written before its first member, and says `finished` after the last.
// Ownership:  a cluster backup is the JSON object of its file, and is borrowed.
// Thread:     one.
// See:        docs/how-to/backup.md "The whole cluster";
//             tests/cluster/backup/backup_contents_test.py
#pragma once

#include "api/cli/backup/backup_create.h"

// No keyspace's name has a dot.
#define BACKUP_CLUSTER_PREFIX "cluster."

// Appends the store's cluster backups to an array, the newest first.
NODISCARD enum status backup_cluster_list(const struct backup_shelf *shelf, json_t *list,
                                          struct err *err);
// Likewise. If some cannot be read, none of those is later than *unreadable_until.
NODISCARD enum status backup_cluster_list_some(const struct backup_shelf *shelf, json_t *list,
                                               uint64_t *unreadable_until, struct err *err);
NODISCARD enum status backup_cluster_write(struct backup_store *store, const json_t *cluster,
                                           struct err *err);
bool backup_cluster_is_finished(const json_t *cluster);
// Returns the finished backup of an item of its "keyspaces", or NULL.
const struct backup_manifest *backup_cluster_member(const struct backup_shelf *shelf,
                                                    const json_t *cluster, const json_t *keyspace);
// NOT_FOUND, CORRUPT: a member lacks a manifest or an object.
NODISCARD enum status backup_cluster_check(const struct backup_shelf *shelf, const json_t *cluster,
                                           struct err *err);

// Removes the cluster backups that the options of `backup prune` let go, and deletes the members of
// all others from `victims`, an object whose keys are folders. It also spares the backups that
// an unreadable one may consist of.
NODISCARD enum status backup_cluster_prune(struct cli *cli, const struct backup_shelf *shelf,
                                           uint64_t age_us, json_t *victims, struct err *err);

// Deletes the backups up to a timestamp from `victims`, since an unreadable one may need them.
void backup_cluster_spare_older(struct cli *cli, const struct backup_shelf *shelf, uint64_t until,
                                const struct err *why, json_t *victims);

// `backup create --all`. The order's session has no keyspace. Reports the result or the failure.
// With `only`, saves the homes of that keyspace in the same way, without a CLUSTER file.
enum cli_exit backup_cluster_create(struct cli *cli, const struct backup_create *order,
                                    const char *only);

// Restores one keyspace under its own name, and reports the result or the failure.
typedef enum cli_exit (*backup_cluster_restore_fn)(struct cli *cli,
                                                   const struct backup_shelf *shelf,
                                                   const struct backup_manifest *backup,
                                                   uint64_t at);
// `backup restore --all`, from the newest cluster backup up to `at` (0 = any). Reports likewise.
enum cli_exit backup_cluster_restore(struct cli *cli, const struct backup_shelf *shelf, uint64_t at,
                                     backup_cluster_restore_fn restore);
