// SPDX-License-Identifier: Apache-2.0
// backup_follower.h - keeps one keyspace, known by its id, backed up: a base backup, then its log.
// Invariants: the log continues only a backup whose files were all there within the check interval.
//             A follower that has returned holds no lock.
// Ownership:  a follower borrows what the followers of a process share.
// Thread:     each follower has its own. Others may use the atomic fields.
// See:        docs/how-to/backup.md; tests/cluster/backup/backup_follow_test.py
#pragma once

#include "api/cli/backup/backup_follow.h"

struct backup_shared {
    struct cli *cli;
    struct session session;  // without a keyspace
    char cluster_id[BACKUP_CLUSTER_ID_SIZE];
    struct backup_recorder recorder;
    pthread_mutex_t backup_lock;  // one base backup at a time, which bounds memory and the rate
    pthread_mutex_t owners_lock;
    json_t *owners;  // guarded by owners_lock: the keyspace id of each backup folder seen so far
};
// Notes whose backups these are, so that a follower need not read the manifests of the others. A
// complete shelf replaces what was known.
void backup_shared_learn(struct backup_shared *self, const struct backup_shelf *shelf,
                         bool is_complete);

// Returns whether no retry can help.
bool backup_follow_is_fatal(enum status st);
// Prints an error that will be retried. Unlike a warning, it also appears with --quiet.
void backup_follow_complain(struct cli *cli, const struct err *err);

struct backup_follower {
    struct backup_follow follow;
    atomic_bool backing_up;  // it is taking a base backup, or waiting for its turn
    // Set by the caller.
    bool started;         // unless it is set, an error before the log is claimed ends the follower
    uint64_t deleted_at;  // if set, it only completes the log of a keyspace that was deleted then
    // Results.
    bool deleted;  // the keyspace is gone
    uint64_t pin;
    struct err err;
    // Private.
    struct backup_shared *shared;
    struct session session;
    struct backup_store *store;  // apart from a shelf's, because each holds only one lock
    struct backup_log log;
    uint64_t dead_end;    // the log cannot continue from this timestamp, or from below it
    uint64_t first_base;  // the timestamp of the first backup that it has begun
    bool announced;       // it has said that it is saving, and has not failed since
    // The periodic check of the base backup, on a thread of its own.
    uint64_t check_ns;  // when the next is due
    pthread_t checker;
    bool checking;
    atomic_bool checked;
    bool is_sound;  // valid once `checked` is set
};
void backup_follower_init(struct backup_follower *self, struct backup_shared *shared, uint32_t id,
                          const char *name);
// Runs until follow.stopping is set, the keyspace is deleted, or an error is fatal.
NODISCARD enum status backup_follower_run(struct backup_follower *self);
