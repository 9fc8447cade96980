// SPDX-License-Identifier: Apache-2.0
// backup_home.h - the homes of an active-active keyspace, in a cluster and in a backup store.
// Invariants: each home has backups of its own. One of them sets the time of a restore.
// Ownership:  everything is borrowed.
// Thread:     one.
// See:        docs/internals/protocols/restore.md; tests/cluster/regions/homes_backup_test.py
#pragma once

#include "api/cli/backup/format/backup_shelf.h"
#include "api/cli/session/session.h"
#include "dataplane/shard/shard_home.h"

struct backup_home {
    uint32_t id;
    char name[BACKUP_NAME_SIZE];
    char region[BACKUP_NAME_SIZE];  // empty for an ordinary keyspace
    bool reachable;                 // and not initializing
    bool detached;
};

struct backup_homes {
    size_t count;
    struct backup_home items[SHARD_HOME_NUMBERS];
};

// Writes and returns the name without its region: "carts@eu" becomes "carts".
const char *backup_home_base(const char *name, char out[BACKUP_NAME_SIZE]);
// Writes and returns the name that `restore --all` gives to the backup's keyspace.
const char *backup_home_target(const struct backup_manifest *backup, char out[BACKUP_NAME_SIZE]);
// Describes a home, or an ordinary keyspace, by its id and full name.
struct backup_home backup_home_named(uint32_t id, const char *name);
// Returns NULL if no home is in that region.
const struct backup_home *backup_home_in(const struct backup_homes *homes, const char *region);
// Returns a copy of the session with the home as its keyspace.
struct session backup_home_session(const struct session *session, const struct backup_home *home);
// Lists the homes of a keyspace. An ordinary keyspace counts as one, and a missing one as none.
NODISCARD enum status backup_home_list(const struct session *session, const char *name,
                                       struct backup_homes *out, struct err *err);

// --- In a store

// Returns whether both are backups of homes of one keyspace.
bool backup_home_is_sibling(const struct backup_manifest *a, const struct backup_manifest *b);
// Returns the newest finished backup up to `at` of a home of this backup's keyspace, or NULL.
const struct backup_manifest *backup_home_newest(const struct backup_shelf *shelf,
                                                 const struct backup_manifest *backup,
                                                 uint32_t home, uint64_t at);
// Returns the time up to `until` that the backup and its log can restore.
uint64_t backup_home_reach(const struct backup_manifest *backup, uint64_t until);
// Returns the timestamp up to which a home's backup is known to have the commits of a region, or 0.
uint64_t backup_home_position(const struct backup_manifest *backup, const char *region);
// Returns the sibling, or the backup itself, that lacks the least. It has the same timestamp unless
// `until` is set, in which case logs count.
const struct backup_manifest *backup_home_best(const struct backup_shelf *shelf,
                                               const struct backup_manifest *backup,
                                               uint64_t until);
// Reduces the NULL-terminated members of `restore --all` to the best home of each keyspace.
void backup_home_group(const struct backup_shelf *shelf, const struct backup_manifest **members,
                       uint64_t until);
