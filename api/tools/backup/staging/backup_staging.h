// SPDX-License-Identifier: Apache-2.0
// backup_staging.h - the steps that ordinary and active-active restores share.
// See:        docs/internals/protocols/restore.md; tests/unit/api/tools/backup_replace_test.c;
//             tests/cluster/backup/replace_test.py; docs/how-to/restore.md
#pragma once

#include "api/toolkit/formats/keyset.h"
#include "api/toolkit/session/session.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"
#include "api/tools/backup/staging/backup_scope.h"
#include "dataplane/base/bytes.h"
#include "dataplane/base/err.h"

// --- What to restore, and how.

#define BACKUP_RESTORE_LOST_SHARD "if a shard is lost, restore a backup with --replace --swap"

enum { BACKUP_KEYS_PRINTED = 10 };

// Counts rows, and lists the first hundred. All zero at first.
struct backup_key_list {
    uint64_t count;
    json_t *items;  // NULL while it is empty
};
// Adds the escaped key or, with a value, an object of both.
void backup_key_list_add(struct backup_key_list *self, struct slice key, const struct slice *value);
void backup_key_list_reset(struct backup_key_list *self);

struct backup_restore {
    const struct backup_manifest *of;  // names the source; has its split keys, retention and ttl
    struct store_source *rows;
    struct store_source *records;              // NULL = none
    const struct backup_inventory *inventory;  // NULL for a live source
    const struct backup_manifest *base;        // in the inventory: `of` before a log was replayed
    bool all_homes;       // the source is an active-active keyspace, and not just this home of it
    json_t *other_homes;  // for the report of an in-place restore, as in backup_report
    const struct backup_key_list *concurrent;  // for the report: what the merge of homes left out
    struct backup_scope range;
    bool *is_partial;  // set if access rules or settings are left out, or names are in doubt
    bool previews;     // --plan
    bool ignore_policy;
    bool trusts_grants;  // --grants
    bool had_no_rules;   // --all found the cluster's grants, tokens and settings untouched
    bool strict;         // makes the new keyspace strict
    const char *into;
    uint32_t replicas;  // 0 = as for a new keyspace
    uint64_t rate;
    bool resume;
    bool replace;
    bool abort;
    bool swap;   // replaces by renaming instead of in place
    bool force;  // a swap may end change feeds
    bool keep_effects;
    bool keeps_unchecked;  // messages outside the prefix whose commits are too old to check
    bool allow_empty;
    bool lossy;     // of concurrent values, the newest is enough
    bool all;       // it is part of --all
    bool replays;   // the log after the backup
    bool latest;    // to the end of that log
    bool relative;  // the same command names another time in each run
};

// --- The state of a keyspace at any time, from a backup and the log after it.
// Invariants: every segment that is needed has been read and checked before `open` returns. A time
//             in a gap, during an in-place restore or beyond the end of the log is an error.
// Ownership:  borrows the inventory. The caller closes a replay, whatever the status.
// See:        docs/how-to/backup.md "Point-in-time recovery";
//             tests/cluster/backup/backup_follow_test.py

#define BACKUP_LATEST UINT64_MAX

struct backup_replay {
    struct backup_manifest state;  // the backup's, with the time and settings that were reached
    struct store_source *rows;
    struct store_source *records;
    bool has_damaged_base;  // that is why it could not be opened
};

// Checks only that the log reaches `until`, which is not below the backup's timestamp.
NODISCARD enum status backup_replay_check(const struct backup_manifest *backup, uint64_t until,
                                          struct err *err);
NODISCARD enum status backup_replay_open(const struct backup_inventory *inventory,
                                         const struct backup_manifest *backup, uint64_t until,
                                         struct backup_replay *out, struct err *err);
void backup_replay_close(struct backup_replay *self);
// Reads the log from this backup to the next one. CORRUPT: a segment is damaged or missing.
NODISCARD enum status backup_replay_verify(const struct backup_inventory *inventory,
                                           const struct backup_manifest *backup, struct err *err);
// Reads the rows and records of a backup, through its parents.
NODISCARD enum status backup_replay_verify_base(struct cli *cli,
                                                const struct backup_inventory *inventory,
                                                const struct backup_manifest *backup,
                                                struct err *err);

// --- Replays from an earlier backup if the chosen one is damaged.
// Invariants: the rows are the same, whichever backups supply them.
// See:        tests/cluster/backup/backup_catalog_test.py

bool backup_is_damage(enum status st);
// Returns the backup before this one of the inventory if its log can stand in for it, or NULL.
const struct backup_manifest *backup_fallback_base(const struct backup_inventory *inventory,
                                                   const struct backup_manifest *backup);

struct backup_fallback {
    struct cli *cli;
    const struct backup_inventory *inventory;
    const struct backup_manifest *backup;
    uint64_t until;
};
// Like backup_replay_open. It warns of each backup that it gives up.
NODISCARD enum status backup_fallback_open(const struct backup_fallback *spec,
                                           struct backup_replay *out, struct err *err);

// --- What an in-place restore needs besides its staged rows. It is stored in the fences, so that a
// later run needs neither the source nor the options.
// Invariants: the first plan stored for a restore is final.
// Thread:     pure.

enum backup_plan_flag {
    // Stored plans may have the flag 1, which has no effect.
    BACKUP_PLAN_KEEP_EFFECTS = 2,
    BACKUP_PLAN_FOREIGN = 4,    // the source is another keyspace than the target
    BACKUP_PLAN_ABANDONED = 8,  // aborted while the staging keyspace was being filled
    BACKUP_PLAN_IGNORE_POLICY = 16,
    BACKUP_PLAN_ALL = 32,
    BACKUP_PLAN_LATEST = 64,
    // Stored before the fill, so that releases without --prefix refuse to continue. The staging
    // keyspace has a backup_progress.
    BACKUP_PLAN_PREFIX = 128,
};

enum { BACKUP_LINEAGE_MAX = 3 };  // what fits into the note of a fence

// The outboxes that a restored home continues. It has taken over each one's messages up to `until`.
// In place, it names the target's own outbox if the staging keyspace has an exact copy of that.
struct backup_lineage {
    size_t count;
    struct backup_ancestor {
        uint32_t source;  // see backup_staging_source
        uint64_t until;
    } items[BACKUP_LINEAGE_MAX];
};

struct backup_plan {
    uint64_t timestamp;
    uint32_t target;  // the staging keyspace itself, if that is to be renamed
    uint32_t pinned;  // the source keyspace of --from live; 0 = none
    uint8_t flags;
    uint8_t replicas;  // 0 = unchanged
    uint64_t retention_ms;
    uint64_t ttl_ms;
    // Of the source, for the report.
    uint64_t rows;
    uint64_t rows_expired;
    uint64_t bytes;
    uint32_t source;  // see backup_staging_source
    struct backup_lineage lineage;
};

void backup_plan_encode(const struct backup_plan *self, struct buf *out);
// NOT_SUPPORTED: another program or a newer release has written it.
NODISCARD enum status backup_plan_decode(struct slice note, struct backup_plan *out,
                                         struct err *err);

// --- The keyspace that a restore fills: its name, its policy, and how a later run finds it.
// Invariants: the name follows from the spec. A fence with a plan for another keyspace seals it.

struct backup_staging {
    uint32_t id;                  // see shard_restore_id; 0 = none
    char name[BACKUP_NAME_SIZE];  // empty = it was deleted
    bool sealed;
    struct backup_plan plan;          // if sealed
    struct backup_progress progress;  // with BACKUP_PLAN_PREFIX, unless it was deleted
    bool filling;                     // it is sealed, but still needs its source
};

// Starts or continues to fill a staging keyspace with a range. For an in-place restore, it stores
// the plan and gives the client a new run. `plan` is NULL otherwise.
NODISCARD enum status backup_staging_claim(const struct session *staging,
                                           const struct backup_scope *range,
                                           const struct backup_plan *plan, struct err *err);

// Writes the name under which the restore has begun, or else the one to create. For homes,
// `region_size` is the length of their longest region, and otherwise 0.
NODISCARD enum status backup_staging_name(const struct session *session,
                                          const struct backup_restore *spec, size_t region_size,
                                          char out[BACKUP_NAME_SIZE], struct err *err);
// Returns the key of this restore in the result of backup_staging_list, or NULL.
const char *backup_staging_begun(const json_t *unfinished, const struct backup_restore *spec);
// Stores the source's split keys, or every n-th if `copies` new keyspaces cannot have them all.
size_t backup_staging_split_keys(const struct backup_manifest *of, size_t copies,
                                 ProtobufCBinaryData *out);
// Returns a hash of the source's cluster and keyspace.
uint32_t backup_staging_source(const struct backup_manifest *of);
// Returns the serial numbers of a target's staging keyspaces by name, or NULL and the error.
json_t *backup_staging_list(const struct session *session, const char *target, struct err *err);
// Returns false if the restore is known to have no staging keyspace. Does not wait for an outage.
bool backup_staging_may_exist(const struct session *session, const struct backup_restore *spec);
// Finds the unfinished restore of a keyspace: the one that fences it, else a sealed one, else any.
// The session's keyspace is the target, or 0 if none has the name.
NODISCARD enum status backup_staging_find(const struct session *target, const char *name,
                                          struct backup_staging *out, struct err *err);

struct backup_unfinished {
    const char *source;
    struct backup_restore spec;  // gains the options of the first run
    uint32_t staging;            // 0 = none was found
    uint64_t timestamp;
    bool has_range;  // private
};
// Finds the latest unfinished --from live with this source and spec, by its pin.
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

// --- Gives a new keyspace its grants.
// Invariants: a grant is not restored if it was removed, or may have been, in either cluster.
// See:        tests/cluster/backup/backup_catalog_test.py

// In another cluster than the source's, these are the newest that were saved.
NODISCARD enum status backup_grants_restore(struct cli *cli, const struct session *staging,
                                            const struct backup_restore *spec, struct err *err);
// With --grants, adds those of another cluster to the existing keyspace `spec->into`.
enum cli_exit backup_grants_add_to_target(struct cli *cli, const struct backup_restore *spec);
// Names the saved grants that the newest list lacks.
void backup_grants_warn_of_removed(struct cli *cli, const json_t *saved, const json_t *newest);
// Empties a list of another cluster's grants if there is a `doubt` (NULL = none), or if this
// cluster may have removed them. Those that the session's keyspace lacks are then named, and make
// the restore partial.
NODISCARD enum status backup_grants_withhold(const struct session *session,
                                             const struct backup_restore *spec, json_t *grants,
                                             const char *doubt, struct err *err);

// --- Keeps `restore --resume` from starting a restore a second time.
// Invariants: a keyspace's fence holds the plan of its last --replace.

// Stores the plan in the session's keyspace, which will be renamed. May be repeated.
NODISCARD enum status backup_resume_record(const struct session *staging, struct backup_plan plan,
                                           struct err *err);

// Checks a spec with --resume that has nothing to continue. NOT_FOUND: it would replace an
// active-active keyspace. An ordinary one is restored again.
NODISCARD enum status backup_resume_check_new(const struct session *session,
                                              const struct backup_restore *spec, struct err *err);
// Checks any spec with --resume. ALREADY_EXISTS: it has begun at another time.
// The session's keyspace is the target, or 0.
NODISCARD enum status backup_resume_check(struct cli *cli, const struct session *target,
                                          const struct backup_restore *spec, struct err *err);

// Sets *at to the time of an unfinished restore from this backup's keyspace, if that is the time of
// a backup or, with a log, the end of a segment after this backup.
enum cli_exit backup_resume_find_time(struct cli *cli, const struct backup_restore *spec,
                                      uint64_t *at);

struct backup_resume_all {
    struct cli *cli;
    const struct backup_manifest *const *members;  // in the order of the restore; ends with NULL
    uint64_t timestamp;                            // or BACKUP_LATEST
    bool is_newest;                                // the command names no time and no backup
    bool swap;
};
// Counts the members that `restore --all --replace` has finished.
NODISCARD enum status backup_resume_count(const struct session *session,
                                          const struct backup_resume_all *all, size_t *out,
                                          struct err *err);

// --- Recognizes the locks that a restore must not bring back, and reports them.
// Invariants: a marked lock is always skipped, and an unmarked value never is.

struct backup_locks {
    uint64_t timestamp;  // that is being restored
    uint64_t marked;     // read-only: keys skipped
    uint64_t leased;     // read-only
};

bool backup_locks_is_marked(const struct store_row *row);
// Returns whether to leave the key alone, and counts it if so. A row without a key is absent.
bool backup_locks_skip(struct backup_locks *self, const struct store_row *restored,
                       const struct store_row *present);
// The same for an in-place restore of records. Leases stay as they are, so it skips the reserved
// keys, and each key that has a lease on either side.
bool backup_locks_skip_record(struct backup_locks *self, const struct store_row *restored,
                              const struct store_row *present);
// Forgets what was skipped, and frees the list.
void backup_locks_reset(struct backup_locks *self);
void backup_locks_print(const struct backup_locks *self, FILE *out);
void backup_locks_json(const struct backup_locks *self, json_t *object);

// --- Keeps the mod revisions of etcd keys, which are otherwise those of their commits.
// Invariants: other rows stay as they are, and so do all rows below cluster version 14.
// See:        tests/cluster/etcd/restored_test.py

// Makes the row's value carry its revision. It is then a view into `scratch`.
void backup_revision_keep(const struct session *to, struct store_row *row, struct buf *scratch);
// Returns whether both are the same etcd key to a client, however they store its revision.
bool backup_revisions_equal(const struct store_row *a, const struct store_row *b);

// --- The messages that a source has as pending. One that a backup has brought back does not show
// that it was ever consumed, so only the source can tell.

struct backup_pending {
    struct keyset names;
    uint64_t at;  // the source has all that were pending at this time; 0 = it may lack any
};

// Reads the records, and rewinds them.
NODISCARD enum status backup_pending_add(struct backup_pending *self, struct store_source *records,
                                         struct err *err);
bool backup_pending_has(const struct backup_pending *self, const Lightcone__V1__WaitingEffect *it);

// --- What an in-place restore does to the outbox.
// Invariants: it may be repeated. An amendment expects a fenced keyspace.

// The effects of all topics that were not pending at `after`, and have been since `until` or
// earlier. With AMENDMENT_BACK, those that were pending at `until`, and that a restore has made
// dead letters. With AMENDMENT_DROP, all dead letters.
struct backup_effects {
    const char *keyspace;
    uint64_t after;
    uint64_t until;
    Lightcone__V1__Amendment amendment;
    const struct backup_scope *range;  // of their keys; NULL = all
    // If set, it gets the effects one at a time, and they are counted but not amended.
    void (*visit)(void *ctx, const char *topic, const Lightcone__V1__WaitingEffect *effect);
    void *ctx;
    const struct backup_pending *saved;  // overrules a message's own history; may be NULL
    size_t topic_count;                  // read-only
    _Atomic uint64_t amended;            // read-only
};
NODISCARD enum status backup_effects_amend(const struct session *session,
                                           struct backup_effects *effects, struct err *err);

// --- The saved messages that a keyspace no longer has, as pending ones or as dead letters.
// Ownership:  borrows the records. Closing `source` frees the rest.

struct backup_consumed {
    struct store_source source;    // first
    struct store_source *records;  // may be replaced before a rewind
    uint64_t pending;              // read-only: those of this pass that are not dead letters
    // Private.
    struct keyset present;
    struct buf name;
};

void backup_consumed_init(struct backup_consumed *self, struct store_source *records);
// Leaves out the messages that the session's keyspace has in a range (NULL = all).
NODISCARD enum status backup_consumed_exclude(struct backup_consumed *self,
                                              const struct session *session, const char *keyspace,
                                              const struct backup_scope *range, struct err *err);

// --- Prints the result of a restore.
// Invariants: with --format json, exactly one value is printed.

// Reports a failure while the staging keyspace is filled, with the commands that resume and abort.
enum cli_exit backup_report_failure(struct cli *cli, const struct backup_restore *spec,
                                    const struct err *err);

// The counts are those of this run.
struct backup_report {
    struct backup_locks locks;
    const struct backup_scope *range;  // NULL = all keys
    bool in_place;
    bool aborted;
    bool lacks_messages;  // it has topics, and the source does not have their messages
    uint64_t rows_changed;
    uint64_t dead_letters;
    uint64_t requeued;
    uint64_t fenced_us;
    uint64_t previous;    // the last timestamp at which the keyspace had its previous rows
    json_t *other_homes;  // of an active-active source; see backup_homes.h. May be NULL
    // Of an active-active result.
    const struct backup_homes *homes;
    uint64_t stocks;
    bool swapped;
};

void backup_report_print(struct cli *cli, const struct backup_restore *spec,
                         const struct backup_plan *plan, const struct backup_report *report);
