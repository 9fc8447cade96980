// SPDX-License-Identifier: Apache-2.0
// backup_missing.h - the keyspaces and homes that a cluster backup lacks because they were
// unavailable.
// Invariants: the CLUSTER file lists each under "missing" instead of "keyspaces".
// Ownership:  arguments are borrowed.
// Thread:     one.
// See:        docs/how-to/backup.md "The whole cluster"; tests/cluster/regions/homes_backup_test.py
#pragma once

#include "api/cli/backup/format/backup_shelf.h"
#include "api/cli/session/session.h"

// Checks that every shard of the session's keyspace responds. Tries at least once, and again until
// `until_ns`.
NODISCARD enum status backup_missing_probe(const struct session *session, uint64_t until_ns,
                                           struct err *err);
// Moves the keyspace at this place of the cluster backup to the missing ones.
void backup_missing_add(json_t *cluster, size_t place, const struct err *why);
// Adds those of another cluster backup's keyspaces that this one does not list at all.
void backup_missing_add_unknown(json_t *cluster, const json_t *others);
// Returns a new array of their names.
json_t *backup_missing_names(const json_t *cluster);
// Appends ", without NAME, NAME" if any is missing, and returns the text.
const char *backup_missing_text(const json_t *cluster, struct buf *out);
// Warns of the keyspaces that the NULL-terminated members of `restore --all` leave out, and returns
// a new array of their names. A keyspace counts as restored if any of its homes is.
json_t *backup_missing_warn(struct cli *cli, const struct backup_shelf *shelf,
                            const json_t *cluster, const struct backup_manifest *const *members);
