// SPDX-License-Identifier: Apache-2.0
// backup_follow_internal.h - the parts of a continuous backup.
// See:        tests/cluster/backup/backup_follow_test.py
#pragma once

#include "api/toolkit/base/retry.h"
#include "api/toolkit/follow/follower.h"
#include "api/toolkit/session/session.h"
#include "api/tools/backup/create/backup_create.h"
#include "api/tools/backup/format/backup_format.h"

#include <pthread.h>

// --- Watches the catalog, and adds its changes to the catalog history.
// Invariants: a list of keyspaces is handed out only once it is durable. A node whose catalog is
//             older than the last snapshot is ignored, unless all nodes were reset. One of another
//             cluster is an error, and so is a user who may not see all keyspaces.
// Ownership:  a recorder borrows its session and its store, which nobody else may use.
// Thread:     any.
// See:        docs/internals/protocols/backup.md; tests/cluster/backup/backup_catalog_test.py

struct backup_recorder {
    // Set by the caller, as is the initial value of `lock`.
    const struct session *session;
    struct store *store;
    const char *cluster_id;
    uint64_t check_interval_ns;  // how often to check that the store still has the last snapshots
    atomic_bool is_foreign;      // read-only: another cluster has responded
    atomic_bool was_reset;       // the nodes refuse the client, which the caller must replace
    _Atomic uint64_t
        reached;             // read-only: earlier changes of names are durable, or marked in doubt
    struct err ledgers_err;  // read-only: why backup_recorder_save_access lacked the checkpoints
    pthread_mutex_t lock;    // guards the rest, which is private
    json_t *names;           // the last snapshot of each kind
    json_t *access;
    uint64_t check_ns;        // when that check is due
    uint64_t version;         // of the catalog, when `names` was last compared with it
    uint64_t access_version;  // likewise
    uint64_t observed;        // the last time at which the node's catalog was current
    uint64_t confirm_ns;      // when `observed` is next added to the last snapshot
    uint64_t watched_ns;      // when the last poll ended, if it succeeded; else 0
    bool is_behind;           // the node has a leader, but its catalog is older than a snapshot
};
void backup_recorder_deinit(struct backup_recorder *self);

// Makes the changes of names up to a timestamp durable. It must not be in the future.
NODISCARD enum status backup_recorder_reach(struct backup_recorder *self, uint64_t timestamp,
                                            struct err *err);
// Does that for the present. *out is a new array of the keyspaces, as in backup_names.c. A deleted
// one is "readable" if its log can be completed. Those of backup_is_skipped are omitted.
NODISCARD enum status backup_recorder_list(struct backup_recorder *self, json_t **out,
                                           struct err *err);
// Tries to record how long the names have stayed the same. Those calls do so once a minute.
void backup_recorder_confirm(struct backup_recorder *self);
// Returns the name of a keyspace in such an array, or NULL if it is deleted.
const char *backup_recorder_name(const json_t *keyspaces, uint32_t id);
// Saves the cluster's settings, grants and tokens, if they had changed by the last of those calls.
NODISCARD enum status backup_recorder_save_access(struct backup_recorder *self, struct err *err);

// --- Appends the changes of a keyspace to its log.
// Invariants: nothing above the watch's resolved timestamp is written. The pin moves only to the
//             end of a durable segment. The catalog history is durable up to a segment's end before
//             the segment is.
// Ownership:  borrows what it points to.
// Thread:     one. Others may use the atomic fields.
// See:        docs/how-to/backup.md "Point-in-time recovery"

struct backup_follow {
    struct cli *cli;
    struct session *session;
    struct backup_recorder *recorder;
    const struct backup_log *log;
    struct follower_record record;
    char keyspace[BACKUP_NAME_SIZE];  // its name at the end of the last segment
    uint64_t interval_ns;
    uint64_t base;                 // the timestamp of the backup that the log continues
    _Atomic uint64_t saved;        // the log continues from here
    _Atomic uint64_t restorable;   // `saved`, once the base backup is finished
    _Atomic uint64_t advanced_ns;  // when the watch or the log last made progress
    _Atomic uint64_t unreadable;   // the alert counts the lag from here; 0 = from `saved`
    atomic_bool stopping;          // save what has been acknowledged, and stop
    bool stopped;                  // that is done
    uint64_t foreign_alerts;       // private: for backup_alert_take_over
    json_t *settings;              // private: of the last segment
};
void backup_follow_deinit(struct backup_follow *self);

// Pins the keyspace at `at`, or where its history begins for 0. *out_present is above all
// acknowledged commits.
NODISCARD enum status backup_follow_pin(struct backup_follow *self, uint64_t at,
                                        uint64_t *out_present, struct err *err);
// Renews the pin at `saved`. SNAPSHOT_TOO_OLD: it is not as this log left it.
NODISCARD enum status backup_follow_renew(struct backup_follow *self, struct err *err);
// Declares `saved` restorable, and prints it in JSON mode.
void backup_follow_report(struct backup_follow *self);
// Writes segments until it has `stopped`, or `goes_on` returns false after one. SNAPSHOT_TOO_OLD:
// the log cannot continue from `saved`.
NODISCARD enum status backup_follow_run(struct backup_follow *self, bool (*goes_on)(void *ctx),
                                        void *ctx, struct err *err);

// --- Reads a log back, so that damage is found before a restore needs it.
// Invariants: a run reads all new segments and some older ones, which take turns.
// Thread:     one at a time. Others may set `is_cancelled`.
// See:        tests/cluster/backup/backup_keep_test.py

struct backup_scrub {
    atomic_bool is_cancelled;
    struct backup_segment damaged;  // read-only: the last that was found; all zero = none
    uint64_t unreadable;  // read-only: where the store last refused to return the log; 0 = nowhere
    struct err err;       // read-only: why the last run failed
    // Private.
    uint64_t read_until;
    uint64_t reread_until;
    uint64_t rotation_end;  // stays fixed, or a rotation would chase the growing log forever
};
// Reads the log after a backup's timestamp. It must have no gap. CORRUPT: it is damaged.
NODISCARD enum status backup_scrub_run(struct backup_scrub *self, const struct backup_log *log,
                                       uint64_t base);

// --- Keeps one keyspace, known by its id, backed up: a base backup, then its log.
// Invariants: the log continues only a backup whose files were all there within the check interval.
//             A follower that has returned holds no lock.
// Ownership:  a follower borrows what the followers of a process share.
// Thread:     each follower has its own. Others may use the atomic fields.
// See:        docs/how-to/backup.md

struct backup_shared {
    struct cli *cli;
    struct session session;  // without a keyspace
    char cluster_id[BACKUP_CLUSTER_ID_SIZE];
    struct backup_recorder recorder;
    pthread_mutex_t backup_lock;  // one first backup at a time, which bounds memory and the rate
    pthread_mutex_t client_lock;  // the keeper holds it while it uses the session
    pthread_mutex_t owners_lock;
    json_t *owners;  // guarded by owners_lock: the keyspace id of each backup folder seen so far
};
// Notes whose backups these are, so that a follower need not read the manifests of the others. A
// complete inventory replaces what was known.
void backup_shared_learn(struct backup_shared *self, const struct backup_inventory *inventory,
                         bool is_complete);

// Returns whether no retry can help.
bool backup_follow_is_fatal(enum status st);
// Locks a folder against other followers. FAILED_PRECONDITION: one has it.
NODISCARD enum status backup_follow_lock(struct store *store, const char *folder, struct err *err);
// Takes a base backup, with the command's options added to the spec.
NODISCARD enum status backup_follow_create(struct cli *cli, struct backup_create spec,
                                           struct err *err);

struct backup_follower {
    struct backup_follow follow;
    atomic_bool backing_up;  // it is taking or comparing a backup, or waiting for its turn
    // Set by the caller.
    bool started;         // unless it is set, an error before the log is claimed ends the follower
    uint64_t deleted_at;  // if set, it only completes the log of a keyspace that was deleted then
    // Results.
    bool deleted;  // the keyspace is gone
    _Atomic uint64_t pin;
    struct err err;
    // Private.
    struct backup_shared *shared;
    struct session session;
    struct store *store;  // apart from an inventory's, because each holds only one lock
    struct backup_log log;
    struct retry retry;
    uint64_t dead_end;     // the log cannot continue from this timestamp, or from below it
    uint64_t first_base;   // the timestamp of the first backup that it has begun
    bool announced;        // it has said that it is saving, and has not failed since
    bool was_interrupted;  // only an outage has ended the last attempt to write the log
    atomic_bool is_renewing;
    pthread_t renewer;  // renews the pin while it is backing up
    // The periodic check of the base backup and the log, on a thread of its own.
    struct backup_scrub scrub;
    struct retry scrub_retry;  // reports a log that cannot be read back
    uint64_t check_ns;         // when the next is due
    pthread_t checker;
    bool checking;
    atomic_bool checked;
    bool is_sound;  // valid once `checked` is set
};
void backup_follower_init(struct backup_follower *self, struct backup_shared *shared, uint32_t id,
                          const char *name);
// Runs until follow.stopping is set, the keyspace is deleted, or an error is fatal.
NODISCARD enum status backup_follower_run(struct backup_follower *self);

// --- Implements --keep: starts new chains, verifies their base backups, and prunes.
// Invariants: its failures never stop a log. It keeps no schedule apart from the store.
// Ownership:  a keeper borrows what the followers share.
// Thread:     it starts its own. The functions are for the main thread.
// See:        docs/internals/protocols/backup.md; tests/cluster/backup/backup_keep_test.py

struct backup_keeper {
    // Set by the caller, as is the initial value of `lock`.
    struct backup_shared *shared;
    const char *name;  // of the followed keyspace; NULL = all
    uint64_t keep_us;  // 0 = it does nothing
    atomic_bool stopping;
    atomic_bool running;  // read-only
    // Private.
    pthread_mutex_t lock;
    json_t *logs;  // guarded by lock
    atomic_bool has_new_log;
    pthread_t thread;
    bool started;
};
// Takes over an array of the logs that have a base backup, each with "id", "pin" and "saved".
NODISCARD enum status backup_keeper_update(struct backup_keeper *self, json_t *logs,
                                           struct err *err);
// It must not be running.
void backup_keeper_deinit(struct backup_keeper *self);
// Returns the pin that a keeper holds while it takes a backup for the log with this pin.
uint64_t backup_keeper_pin(uint64_t log_pin);
