// SPDX-License-Identifier: Apache-2.0
// backup_names.h - which keyspaces a cluster had at a given time, and under which names.
// Invariants: keyspaces that are not deleted have distinct names.
// Ownership:  the caller ends the result. Its sources are borrowed.
// Thread:     one.
// See:        docs/internals/protocols/backup.md;
//             tests/unit/api/cli/backup_names_test.c
#pragma once

#include "api/cli/backup/format/backup_history.h"
#include "api/cli/backup/format/backup_shelf.h"

struct backup_name {
    uint32_t id;
    char name[BACKUP_NAME_SIZE];  // the last that is known, if it is deleted
    bool deleted;
    bool uncertain;      // it was renamed or deleted around that time, possibly before it
    bool ambiguous;      // and so a restore must not go by its name
    bool deleted_later;  // by the next snapshot
    uint64_t since;      // when it got the name, or was deleted; 0 = unknown
    uint64_t seen;       // private: the time of the latest evidence
    uint64_t previous;   // private: the former value of `since`
    uint64_t version;    // private: of its last change of any kind, if `since` is unknown
};

struct backup_names {
    struct backup_name *items;  // ordered by id
    size_t count;
};

// A snapshot has "keyspaces", each with "id", "name", and optionally "deleted", "since", "previous"
// and "version". Its "unchanged_until" is the last time at which its writer saw the previous list,
// and "confirmed_until" the last for this one. It is "unstamped" below cluster version 12.
struct backup_name_sources {
    const struct backup_shelf *shelf;
    const char *cluster_id;
    const struct backup_snapshots *snapshots;
    const json_t *cluster;  // a cluster backup at or before the time; may be NULL
};
void backup_names_at(const struct backup_name_sources *sources, uint64_t at,
                     struct backup_names *out);
void backup_names_deinit(struct backup_names *self);
// Returns NULL if nothing is known of the keyspace.
const struct backup_name *backup_names_find(const struct backup_names *self, uint32_t id);

// A reset of all nodes lets the catalog reuse ids. These return false if the stamps show that the
// later keyspace with the backup's id already existed by the end of the backup's log, which they
// may list. They also do if the backup has no stamps, or if the keyspace got its name back.
bool backup_may_precede_name(const struct backup_manifest *backup, const struct backup_name *later);
bool backup_may_precede(const struct backup_manifest *backup, const struct backup_manifest *later);
