// SPDX-License-Identifier: Apache-2.0
// backup_recorder.h - watches the catalog, and adds its changes to the catalog history.
// Invariants: a list of keyspaces is handed out only once it is durable. A node whose catalog is
//             older than the last snapshot is ignored, unless all nodes were reset. One of another
//             cluster is an error, and so is a user who may not see all keyspaces.
// Ownership:  a recorder borrows its session and its store, which nobody else may use.
// Thread:     any.
// See:        docs/internals/protocols/backup.md;
//             tests/cluster/backup/backup_catalog_test.py
#pragma once

#include "api/cli/backup/format/backup_history.h"
#include "api/cli/session/session.h"

#include <pthread.h>

struct backup_recorder {
    // Set by the caller, as is the initial value of `lock`.
    const struct session *session;
    struct backup_store *store;
    const char *cluster_id;
    uint64_t check_interval_ns;  // how often to check that the store still has the last snapshots
    atomic_bool is_foreign;      // read-only: another cluster has responded
    pthread_mutex_t lock;        // guards the rest, which is private
    json_t *names;               // the last snapshot of each kind
    json_t *access;
    uint64_t check_ns;        // when that check is due
    uint64_t version;         // of the catalog, when `names` was last compared with it
    uint64_t access_version;  // likewise
    uint64_t reached;         // all earlier changes of names are durable, or marked as in doubt
    uint64_t observed;        // the last time at which the node's catalog was current
    uint64_t confirm_ns;      // when `observed` is next added to the last snapshot
    uint64_t watched_ns;      // when the last poll ended, if it succeeded; else 0
    uint64_t behind_ns;       // since when a node with a leader is behind the snapshots; 0 = is not
    bool was_reset;           // that has lasted too long
};
void backup_recorder_deinit(struct backup_recorder *self);

// Makes the changes of names up to a timestamp durable. It must not be in the future.
NODISCARD enum status backup_recorder_reach(struct backup_recorder *self, uint64_t timestamp,
                                            struct err *err);
// Does that for the present. *out is a new array of the keyspaces, as in backup_names.h. A deleted
// one is "readable" if its log can be completed. The staging keyspaces of restores are omitted.
NODISCARD enum status backup_recorder_list(struct backup_recorder *self, json_t **out,
                                           struct err *err);
// Tries to record how long the names have stayed the same. Those calls do so once a minute.
void backup_recorder_confirm(struct backup_recorder *self);
// Returns the name of a keyspace in such an array, or NULL if it is deleted.
const char *backup_recorder_name(const json_t *keyspaces, uint32_t id);
// Saves the cluster's settings, grants and tokens, if they had changed by the last of those calls.
NODISCARD enum status backup_recorder_save_access(struct backup_recorder *self, struct err *err);
