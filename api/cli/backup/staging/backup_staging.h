// SPDX-License-Identifier: Apache-2.0
// backup_staging.h - the keyspace that a restore fills: its name, its policy, and how a later run
// finds it.
// Invariants: the name follows from the order. A fence with a plan for another keyspace seals it.
// Ownership:  arguments are borrowed.
// Thread:     one.
// See:        docs/internals/protocols/restore.md; tests/cluster/backup/replace_test.py
#pragma once

#include "api/cli/backup/backup_plan.h"
#include "api/cli/backup/backup_restore.h"

struct backup_staging {
    uint32_t id;                  // see shard_restore_id; 0 = none
    char name[BACKUP_NAME_SIZE];  // empty = it was deleted
    bool sealed;
    struct backup_plan plan;  // if sealed
};

// Sets *out to 0 if no keyspace has the name. A bare name finds the first home. Unlike lc_keyspace,
// it uses no cache.
NODISCARD enum status backup_keyspace_id(const struct session *session, const char *name,
                                         uint32_t *out, struct err *err);

void backup_staging_name(const struct backup_restore *order, char out[BACKUP_NAME_SIZE]);
// Shortens that name if it leaves no room for "@" and a region of this length.
void backup_staging_home_name(const struct backup_restore *order, size_t region_size,
                              char out[BACKUP_NAME_SIZE]);
// Stores the source's split keys, or every n-th if `copies` new keyspaces cannot have them all.
size_t backup_staging_cuts(const struct backup_manifest *of, size_t copies,
                           ProtobufCBinaryData *out);
// Returns a hash of the source's cluster and keyspace.
uint32_t backup_staging_source(const struct backup_manifest *of);
// Returns the serial numbers of a target's staging keyspaces by name, or NULL and the error.
json_t *backup_staging_list(const struct session *session, const char *target, struct err *err);
// Finds the unfinished restore of a keyspace: the one that fences it, else a sealed one, else any.
// The session's keyspace is the target, or 0 if none has the name.
NODISCARD enum status backup_staging_find(const struct session *target, const char *name,
                                          struct backup_staging *out, struct err *err);

struct backup_unfinished {
    const char *source;
    struct backup_restore order;  // gains the options of the first run
    uint32_t staging;             // 0 = none was found
    uint64_t timestamp;
};
// Finds the latest unfinished --from live with this source and order, by its pin.
NODISCARD enum status backup_staging_find_live(const struct session *source,
                                               struct backup_unfinished *out, struct err *err);

struct backup_live_pin {
    uint64_t id;  // also its timestamp; 0 = none
    uint32_t keyspace;
    char name[BACKUP_NAME_SIZE];  // of that keyspace, without a region
};
// Finds the pin that --from live holds for an unsealed staging keyspace. Skips sources that do not
// respond, because a pin expires.
struct backup_live_pin backup_staging_find_pin(const struct session *session, const char *target,
                                               const struct backup_staging *staging);

// FAILED_PRECONDITION: the staging keyspace is not placed as the definition requires.
NODISCARD enum status backup_staging_check_policy(const struct session *staging,
                                                  const json_t *definition, struct err *err);
// Deletes it, under a new name unless that is empty. May be repeated.
NODISCARD enum status backup_staging_delete(const struct session *session,
                                            const struct backup_staging *staging,
                                            const char *new_name, struct err *err);
