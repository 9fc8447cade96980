// SPDX-License-Identifier: Apache-2.0
// backup_restore.h - fills a staging keyspace with the rows of a backup or of a past moment.
// Invariants: it gets its name, or overwrites the target, only after its rows have been verified.
// Ownership:  the spec is borrowed.
// See:        docs/how-to/restore.md; tests/cluster/backup/backup_test.py
#pragma once

#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"
#include "api/tools/backup/staging/backup_staging.h"

// Reports the result or the failure.
enum cli_exit backup_restore(struct cli *cli, const struct backup_restore *spec);
// Restores the rows that `source` had at a timestamp. With `adopt`, an unfinished restore from that
// source supplies the timestamp instead; there must be one if `at` is 0.
enum cli_exit backup_restore_live(struct cli *cli, const struct backup_restore *spec,
                                  const char *source, uint64_t at, bool adopt);

// Restores one keyspace under its own name, and reports the result or the failure.
typedef enum cli_exit (*backup_cluster_restore_fn)(struct cli *cli,
                                                   const struct backup_restore *spec,
                                                   const struct backup_manifest *backup,
                                                   uint64_t at);
// `backup restore --all`, from the newest cluster backup up to `at` (0 = any). Reports likewise.
enum cli_exit backup_cluster_restore(struct cli *cli, const struct backup_restore *spec,
                                     uint64_t at, backup_cluster_restore_fn restore);

// --- One run of an in-place restore, once the staging keyspace is filled.
// Invariants: a run may die at any point; all that the next one needs is in the cluster. Nothing
//             that an abort could not undo happens before the decision to finish.
// Ownership:  arguments are borrowed. The client belongs to the restore afterwards.
// See:        docs/internals/protocols/restore.md; tests/cluster/backup/replace_test.py

// Seals the staging keyspace with its plan unless it has one, and finishes or aborts the restore.
// Reports the result or the failure.
enum cli_exit backup_replace(struct cli *cli, const struct backup_restore *spec,
                             const struct session *target, const struct backup_staging *staging);

// Resumes or aborts an unfinished restore that no longer needs its source, or refuses the spec
// because of one. A timestamp of 0 accepts any. Returns false, and reports nothing, if the caller
// is to continue with the source.
bool backup_replace_take_over(struct cli *cli, const struct backup_restore *spec,
                              uint64_t timestamp, enum cli_exit *out_exit);

// Reports a failure, with the commands that can still resume or abort the restore.
enum cli_exit backup_replace_fail(struct cli *cli, const struct backup_restore *spec,
                                  const struct session *target,
                                  const struct backup_staging *staging, const struct err *err);

// --- Chooses what `backup restore --until` restores, by the names of that time.
// Invariants: a keyspace that was deleted by then is never restored without a warning, and one that
//             existed is never left out without one. None is chosen by an ambiguous name.
// Ownership:  arguments are borrowed. The inventory's manifests get the names of that time, in
//             memory.
// See:        tests/cluster/backup/backup_catalog_test.py

struct backup_until {
    struct cli *cli;
    const struct backup_inventory *inventory;
    const char *origin;  // the cluster id that a backup must have; empty = any
    uint64_t at;         // may be BACKUP_LATEST
};

// Counts the clusters that have a backup under the name, or of the keyspace that had it at that
// time. `out` gets the id of one of them.
size_t backup_until_clusters(const struct backup_until *self, const char *name,
                             char out[BACKUP_CLUSTER_ID_SIZE]);
// Corrects *backup, which was chosen by the name in its manifest. If none was, it is NULL and `err`
// says why.
NODISCARD enum status backup_until_choose(const struct backup_until *self,
                                          const struct backup_manifest **backup, struct err *err);

// Gives *cluster, a cluster backup up to that time, the settings, grants and tokens of that time.
// If it is NULL, and `backup follow --all` has saved these, it becomes one without "keyspaces".
// Sets *is_partial if those of that time are unreadable.
NODISCARD enum status backup_until_access(const struct backup_until *self, json_t **cluster,
                                          bool *is_partial, struct err *err);

// What `restore --all` restores.
struct backup_until_plan {
    struct backup_names names;
    const struct backup_manifest **members;  // ends with NULL
    json_t *missing;         // the names of keyspaces that have no backup, or are ambiguous
    bool has_damaged_names;  // the members may be those of another time
};
// Warns of the keyspaces that it leaves out. The caller frees all fields, whatever the status.
NODISCARD enum status backup_until_plan(const struct backup_until *self, const json_t *cluster,
                                        struct backup_until_plan *out, struct err *err);
// Returns the time to which a member is restored: the end of its log if that is earlier, and the
// keyspace was deleted next or --partial is given.
uint64_t backup_until_time(const struct backup_until *self, const struct backup_names *names,
                           const struct backup_manifest *member);

// Warns if a restore without --until has chosen a backup whose name belongs to another keyspace.
void backup_until_advise(const struct backup_until *self, const struct backup_manifest *backup);
// Appends what has become of each keyspace since its last backup: objects with "keyspace", and a
// "change" of "renamed" (to "name"), "deleted" or, for one without a backup, "created".
NODISCARD enum status backup_until_changes(struct cli *cli,
                                           const struct backup_inventory *inventory,
                                           json_t *changes, struct err *err);
