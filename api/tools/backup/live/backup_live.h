// SPDX-License-Identifier: Apache-2.0
// backup_live.h - reads and writes the parts of a running cluster that a backup holds.
// See:        docs/how-to/backup.md; tests/cluster/backup/backup_test.py;
//             tests/cluster/backup/backup_contents_test.py; docs/internals/protocols/restore.md;
//             tests/cluster/regions/homes_backup_test.py; docs/how-to/backup.md "The whole cluster"
#pragma once

#include "api/toolkit/follow/follower.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/fan_out.h"
#include "api/toolkit/session/retain.h"
#include "api/toolkit/session/session.h"
#include "api/tools/backup/format/backup_format.h"
#include "dataplane/shard/shard.h"
#include "dataplane/shard/shard_home.h"
#include "dataplane/shard/shard_keyspace.h"
#include "txn/command/command_topic.h"
#include "txn/crdt/crdt.h"

// --- What the admin calls of backup and restore have in common.
// Invariants: a call with CALL_RETRY is idempotent, or its caller copes with a repetition.
// Ownership:  as in api/toolkit/session/call.h. A function that calls starts with ARENA_SCOPE.
// Thread:     any.

// For the parts of the catalog that a backup saves. It can still be taken without a quorum.
#define BACKUP_CATALOG CALL_RETRY, .freshness = CALL_PREFERS_FRESH

static inline bool backup_is_unavailable(enum status st) {
    return st == STATUS_UNAVAILABLE || st == STATUS_DEADLINE_EXCEEDED;
}

// Returns whether a backup of all keyspaces leaves this one out.
static inline bool backup_is_skipped(const char *keyspace) {
    return shard_is_staging(keyspace) || strcmp(keyspace, SHARD_JOBS_KEYSPACE) == 0;
}

// --- The cluster's side of a backup: a keyspace described, pinned, and read at a timestamp.
// Invariants: a source that has a pin renews it while it reads.
// Ownership:  the caller closes a source; it borrows the session and the pin.

#define BACKUP_RATE_OPTION                                                                 \
    {                                                                                      \
        .name = "rate", .kind = ARGS_NUMBER, .placeholder = "SIZE", .unit = UNITS_BYTES,   \
        .bare_unit = UNITS_BYTES, .number_max = UINT64_MAX, .per_second = true,            \
        .help = "maximum size of keys and values to transfer per second, such as 50MB; 0 " \
                "means unlimited",                                                         \
        .fallback = "64MB"                                                                 \
    }

// Slows its caller down to a rate. All zero but for `rate` at first.
struct backup_throttle {
    uint64_t rate;  // 0 = none
    uint64_t owed;  // bytes that are not paid for
    uint64_t due_ns;
};
void backup_throttle(struct backup_throttle *self, const struct store_row *row);

// Fills in name, id, retention, ttl, split keys and definition of the session's keyspace.
NODISCARD enum status backup_describe(const struct session *session, struct backup_manifest *out,
                                      struct err *err);
// SNAPSHOT_TOO_OLD: the keyspace was recovered after `at`, so that snapshot may have changed.
NODISCARD enum status backup_check_recovery(const struct session *session, uint64_t at,
                                            struct err *err);
#define BACKUP_RESET "all nodes were reset to older copies of their files"

// Returns the owner of a follower that renews its pin this often, or for 0 is stopping. The text
// belongs to the arena.
const char *backup_follower_owner(uint32_t interval_s);
// Returns whether the pin has an interval, and its renewal is not overdue.
bool backup_pin_is_running(const Lightcone__V1__Pin *pin);
// Pins all shards at backup->timestamp for a day, under backup->pin or a new id. A timestamp of 0
// becomes the present: it lies above all that was acknowledged before. SNAPSHOT_TOO_OLD.
NODISCARD enum status backup_pin(const struct session *session, struct backup_manifest *backup,
                                 struct err *err);
// The same, but a backup that has a pin and a timestamp must first pass retain_check_pin.
NODISCARD enum status backup_keep_pin(const struct session *session, struct backup_manifest *backup,
                                      struct err *err);

// Opens the rows of the session's keyspace after `after`. They are those at backup->timestamp, or
// without a backup the newest of each page. They have their state if the backup has a progress.
struct store_source *backup_live_open(const struct session *session, struct backup_manifest *backup,
                                      struct slice after);
// Limits such a source to a range before it is read or rewound. It borrows the bounds; empty =
// unbounded.
void backup_live_limit(struct store_source *source, struct slice start, struct slice end);
// Calls row_scan_omit_values for such a source.
void backup_live_omit_values(struct store_source *source, bool omits);
// CORRUPT: the session's keyspace had other rows at the backup's timestamp.
NODISCARD enum status backup_compare_live(struct cli *cli, const struct session *session,
                                          const struct backup_manifest *backup, struct err *err);
// Returns how many rows of such a source had concurrent values, in its longest pass.
uint64_t backup_live_rows_with_others(const struct store_source *source);

// --- What a backup holds besides rows: pending effects, dead letters and the outcomes of committed
// transactions.
// Invariants: a record is a row with an opaque key and value; its version is when it changed.
//             Sources yield records in any order, and may repeat one. The state at a time, plus the
//             newest change of each key up to T, is the state at T.
// Ownership:  the caller closes a source; it borrows the session, the inventory and the manifest.
// See:        docs/internals/protocols/backup.md

#define BACKUP_OUTCOME_KEPT_US (UINT64_C(24) * 3600 * 1000000)
#define BACKUP_RECORDS_INEXACT \
    "it may lack transaction outcomes, and outbox messages that were consumed while it was taken"

// Opens every change of a range in (after, at]. A pin with `pin_effects` must have been held since
// that time, or reading gives SNAPSHOT_TOO_OLD.
struct store_source *backup_records_changed(const struct session *session,
                                            const struct fan_range *range, uint64_t after,
                                            uint64_t at);
// Opens the state that a backup holds; it is empty for those of older releases.
struct store_source *backup_records_open(const struct backup_inventory *inventory,
                                         const struct backup_manifest *backup);

// These open the outcomes or the messages among the records. Closing them leaves those open.
struct store_source *backup_records_outcomes(struct store_source *records);
struct store_source *backup_records_messages(struct store_source *records);

// Adds a state to the session's keyspace, which must have the topics of of->definition. Skips
// `gone` records, and may be repeated.
// CLOCK_AHEAD: the cluster's time is below of->timestamp.
NODISCARD enum status backup_records_import(struct cli *cli, const struct session *session,
                                            const struct backup_manifest *of,
                                            struct store_source *records, struct err *err);

// Opens the state at backup->timestamp, without outcomes up to backup->records.outcomes_after.
// Where no pin has kept it, yields what is still there and sets backup->records.inexact.
struct store_source *backup_records_of(const struct session *session,
                                       struct backup_manifest *backup);
// Visits the same records, and reads several shards at once. `visit` runs on any thread, but on
// one at a time.
typedef enum status (*backup_record_fn)(void *ctx, const struct store_row *row, struct err *err);
NODISCARD enum status backup_records_visit(const struct session *session,
                                           struct backup_manifest *backup, backup_record_fn visit,
                                           void *ctx, struct err *err);
bool backup_record_is_message(const struct store_row *row);

// --- Grants, tokens and revoked certificates, saved as JSON arrays.
// Invariants: restoring only adds, and may be repeated. Tokens are saved as hashes.
// Ownership:  arrays are borrowed; reading appends to them.

// Reads the grants on the session's keyspace or, if it has none, those on the whole cluster.
NODISCARD enum status backup_grants_read(const struct session *session, json_t *grants,
                                         struct err *err);
struct backup_rules {
    bool changed;       // the cluster's grants, tokens or settings, at any time
    bool none_removed;  // it is certain that the cluster has never removed a grant
};
NODISCARD enum status backup_rules_read(const struct session *session, struct backup_rules *out,
                                        struct err *err);
// `keyspace` is a name, or "*".
NODISCARD enum status backup_grants_add(const struct session *session, const json_t *grants,
                                        const char *keyspace, struct err *err);
// Returns the member of `grants` that equals `grant` except for its audit flag, or NULL.
json_t *backup_grants_find(const json_t *grants, const json_t *grant);
// Removes and names the saved grants that backup_grants_read no longer finds. The others get their
// current audit flag.
NODISCARD enum status backup_grants_drop_removed(struct cli *cli, const struct session *session,
                                                 json_t *grants, struct err *err);
NODISCARD enum status backup_tokens_read(const struct session *session, json_t *tokens,
                                         struct err *err);
// Appends the id and user of each token to `skipped` whose id the cluster has used otherwise.
NODISCARD enum status backup_tokens_add(const struct session *session, const json_t *tokens,
                                        json_t *skipped, struct err *err);
// Sets the member "jobs" of `object`.
NODISCARD enum status backup_jobs_read(const struct session *session, json_t *object,
                                       struct err *err);
// Creates the jobs whose names are free, paused, and appends those names to `added`.
NODISCARD enum status backup_jobs_add(const struct session *session, const json_t *jobs,
                                      json_t *added, struct err *err);
#define BACKUP_LEDGERS_MISSING "ledgers_missing"
// Sets the member "ledgers" of `object` to the last checkpoint of each key that a job has signed
// with. A failure is recorded in `object`, which can still be saved as an incomplete backup.
NODISCARD enum status backup_ledgers_read(const struct session *session, json_t *object,
                                          struct err *err);
bool backup_ledgers_are_missing(const json_t *object);
// Adds the checkpoints of the keys that have none in this cluster.
NODISCARD enum status backup_ledgers_add(const struct session *session, json_t *ledgers,
                                         struct err *err);
// Sets the member "revocations" of `object`.
NODISCARD enum status backup_revocations_read(const struct session *session, json_t *object,
                                              struct err *err);
// Appends each one that the cluster lacks to `added` or, with a "reason", to `skipped`. The cluster
// refuses any that would lock out the caller or a live node.
NODISCARD enum status backup_revocations_add(const struct session *session,
                                             const json_t *revocations, json_t *added,
                                             json_t *skipped, struct err *err);

// --- The homes of an active-active keyspace, in a cluster and in a backup store.
// Invariants: each home has backups of its own. One of them sets the time of a restore.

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
const struct backup_manifest *backup_home_newest(const struct backup_inventory *inventory,
                                                 const struct backup_manifest *backup,
                                                 uint32_t home, uint64_t at);
// Returns the time up to `until` that the backup and its log can restore.
uint64_t backup_home_reach(const struct backup_manifest *backup, uint64_t until);
// Returns the timestamp up to which a home's backup is known to have the commits of a region, or 0.
uint64_t backup_home_position(const struct backup_manifest *backup, const char *region);
// Returns the sibling, or the backup itself, that lacks the least. It has the same timestamp unless
// `until` is set, in which case logs count.
const struct backup_manifest *backup_home_best(const struct backup_inventory *inventory,
                                               const struct backup_manifest *backup,
                                               uint64_t until);
// Reduces the NULL-terminated members of `restore --all` to the best home of each keyspace.
void backup_home_group(const struct backup_inventory *inventory,
                       const struct backup_manifest **members, uint64_t until);

// --- Saves what a restore needs to merge the homes: their replication progress.
// Invariants: a manifest has a progress only if all of its rows have their state.
// See:        tests/cluster/regions/homes_restore_test.py

#define BACKUP_HOME_PROGRESS "progress"  // in a definition, in base64

// Adds the progress at its timestamp to the description of a home. Ignores other keyspaces.
NODISCARD enum status backup_home_read_progress(const struct session *session,
                                                struct backup_manifest *of, struct err *err);
// Returns false if the home cannot be merged. Otherwise the caller deinitializes *out, which was
// zero.
bool backup_home_progress(const struct backup_manifest *of, struct crdt_progress *out);

// Decodes the entries of a row. The caller deinitializes *out, also after CORRUPT.
NODISCARD enum status backup_home_entries(const struct store_row *row, uint32_t home,
                                          struct crdt *out);
// Returns whether a scanned row holds only the remains of a deleted counter.
bool backup_home_is_tombstone(const struct store_row *row);

// --- Waits for the homes of active-active keyspaces to replicate a timestamp.
// Invariants: a position that was reported is in every later snapshot of that home.

// Gives connected homes a few seconds to reach `timestamp`. `name` is a home, a bare name, or empty
// for all keyspaces. Returns {full name: {region: position}}, without the homes that did not
// respond.
json_t *backup_home_positions(const struct session *session, const char *name, uint64_t timestamp);

// Waits until each home has all that any has committed so far. UNAVAILABLE: a home has made no
// progress for a minute.
NODISCARD enum status backup_home_converge(const struct session *session,
                                           const struct backup_homes *homes, struct err *err);

// --- The topics, policy, options and grants of a keyspace, saved as JSON.
// Invariants: topics are listed in the order of their ids. Applying only adds, and may be repeated.
//             A NULL definition, as in older backups, applies nothing.
// Ownership:  definitions are borrowed.

// Replaces *out with the present definition of the session's keyspace.
NODISCARD enum status backup_definition_read(const struct session *session, json_t **out,
                                             struct err *err);
// Returns false for a deleted keyspace whose changes and definition the cluster does not serve.
bool backup_definition_is_readable(const Lightcone__V1__Keyspace *keyspace);
// Reads the definition, retention and TTL of a deleted keyspace. NOT_FOUND unless it is readable.
NODISCARD enum status backup_definition_read_deleted(const struct session *session,
                                                     struct backup_manifest *out, struct err *err);

// Creates a keyspace under the saved policy. `replicas` in the request overrides the voters.
// FAILED_PRECONDITION: the cluster cannot meet the policy. ALREADY_EXISTS.
NODISCARD enum status backup_definition_create(struct cli *cli, const struct session *session,
                                               const json_t *definition,
                                               Lightcone__V1__KeyspaceCreateRequest request,
                                               struct err *err);
// Fills and returns `out` with the saved options, or returns NULL if there is nothing to set.
// A restore sets them in its last step, so they cannot block it.
Lightcone__V1__KeyspaceOptions *backup_definition_options(const struct session *session,
                                                          const json_t *definition,
                                                          Lightcone__V1__KeyspaceOptions *out);
// The same with provenance alone, for a staging keyspace: its rows record who restored them.
Lightcone__V1__KeyspaceOptions *backup_definition_provenance(const json_t *definition,
                                                             Lightcone__V1__KeyspaceOptions *out);
// Creates the topics that the session's keyspace lacks. With `overwrite`, existing ones get the
// saved settings too.
NODISCARD enum status backup_definition_add_topics(const struct session *session,
                                                   const json_t *definition, bool overwrite,
                                                   struct err *err);
// In the cluster that wrote the backup, adds only the grants that its keyspace still has.
NODISCARD enum status backup_definition_add_grants(struct cli *cli, const struct session *session,
                                                   const struct backup_manifest *of,
                                                   struct err *err);

// Lists the homes that a home's keyspace had; none for ordinary keyspaces and in older backups.
void backup_definition_homes(const json_t *definition, struct backup_homes *out);

// Returns the name of a topic; NULL beyond the last. Ids count from 1.
const char *backup_definition_topic(const json_t *definition, uint32_t id);
// Returns 0 if there is no such topic.
uint32_t backup_definition_topic_id(const json_t *definition, const char *name);
// Stores, by a topic's slot in `from`, the id of the topic with that name in `to`, or 0.
void backup_definition_map_topics(const json_t *from, const json_t *to,
                                  uint32_t out[COMMAND_TOPICS_MAX]);
// Adds the topics of the same keyspace at another time whose ids the definition lacks.
void backup_definition_merge_topics(json_t *definition, const json_t *other);

// --- Tells the backups of several clusters apart, where they share a store.
// Invariants: a backup without a cluster id, as older releases write it, is never called foreign.
// See:        docs/how-to/backup.md "Several clusters"; tests/cluster/backup/backup_store_test.py

// Returns the id of the session's cluster.
NODISCARD enum status backup_origin_fetch(const struct session *session,
                                          char out[BACKUP_CLUSTER_ID_SIZE], struct err *err);
bool backup_is_foreign(const struct backup_manifest *backup, const char *cluster_id);

// Returns the id that a backup must have to be chosen: the connected cluster's if several have
// backups of `keyspace` (NULL = any) and --backup is not given, else "". Reports a failure.
NODISCARD enum cli_exit backup_origin_required(struct cli *cli,
                                               const struct backup_inventory *inventory,
                                               const char *keyspace,
                                               char out[BACKUP_CLUSTER_ID_SIZE]);
bool backup_origin_matches(const struct backup_manifest *backup, const char *required);
// Sets the error for when no backup fits.
enum status backup_origin_ambiguous(struct err *err);

// --- Orders saved parts of the catalog, some of which came from a stale node.
// Invariants: a part with "stale" replaces an earlier one only if it has a higher "version". Other
//             parts always do, because a reset of all nodes lowers the catalog's version.
// Ownership:  JSON objects are borrowed.
// Thread:     any.
// See:        tests/cluster/admin/stale_catalog_test.py

// Returns 0 if no node answers.
uint64_t backup_catalog_version(const struct session *session, enum call_freshness freshness);
// Sets "version", "epoch" and "stale". The last two arguments are from before the read: the
// catalog's version, and cli->stale_ns.
void backup_stale_mark(const struct session *session, json_t *part, uint64_t version,
                       uint64_t stale_ns);
bool backup_is_stale(const json_t *part);
// Returns whether the part must not replace the earlier one.
bool backup_stale_is_behind(const json_t *part, const json_t *earlier);
// Returns whether `a` replaces `b`. Each has a "timestamp", or is NULL.
bool backup_stale_supersedes(const json_t *a, const json_t *b);
// If a backup is stale and an earlier one of its keyspace knows more, adopts that one's settings,
// grants and topics. So neither a restore nor a prune has to look further back.
void backup_stale_inherit(struct backup_manifest *backup, const struct backup_manifest *earlier);
// Likewise for a cluster backup. Keyspaces that only the earlier one knows become missing.
void backup_stale_inherit_cluster(json_t *cluster, const json_t *earlier);
// Warns if the part that is being restored is stale.
void backup_stale_warn(struct cli *cli, const json_t *part, const char *name);

// --- A cluster backup: an ordinary backup of each keyspace at one timestamp, and a CLUSTER file
// with their list, the settings, grants and token hashes.
// Invariants: the file is written before its first member, and says `finished` after the last.
// Ownership:  a cluster backup is the JSON object of its file, and is borrowed.

// No keyspace's name has a dot.
#define BACKUP_CLUSTER_PREFIX "cluster."

// Appends the store's cluster backups to an array, the newest first.
NODISCARD enum status backup_cluster_list(const struct backup_inventory *inventory, json_t *list,
                                          struct err *err);
// Likewise. If some cannot be read, none of those is later than *unreadable_until.
NODISCARD enum status backup_cluster_list_some(const struct backup_inventory *inventory,
                                               json_t *list, uint64_t *unreadable_until,
                                               struct err *err);
NODISCARD enum status backup_cluster_write(struct store *store, const json_t *cluster,
                                           struct err *err);
bool backup_cluster_is_finished(const json_t *cluster);
// Returns the finished backup of an item of its "keyspaces", or NULL.
const struct backup_manifest *backup_cluster_member(const struct backup_inventory *inventory,
                                                    const json_t *cluster, const json_t *keyspace);
// NOT_FOUND, CORRUPT: a member lacks a manifest or an object.
NODISCARD enum status backup_cluster_check(const struct backup_inventory *inventory,
                                           const json_t *cluster, struct err *err);

// Removes the cluster backups that the options of `backup prune` let go, and deletes the members of
// all others from `victims`, an object whose keys are folders. It also spares the backups that
// an unreadable one may consist of.
NODISCARD enum status backup_cluster_prune(struct cli *cli,
                                           const struct backup_inventory *inventory,
                                           uint64_t age_us, json_t *victims, struct err *err);

// Deletes the backups up to a timestamp from `victims`, since an unreadable one may need them.
void backup_cluster_spare_older(struct cli *cli, const struct backup_inventory *inventory,
                                uint64_t until, const struct err *why, json_t *victims);

// --- The keyspaces and homes that a cluster backup lacks because they were unavailable.
// Invariants: the CLUSTER file lists each under "missing" instead of "keyspaces".

// Checks that every shard of the session's keyspace responds. Tries at least once, and again until
// `until_ns`.
NODISCARD enum status backup_missing_probe(const struct session *session, uint64_t until_ns,
                                           struct err *err);
// Moves the keyspace at this index of the cluster backup to the missing ones.
void backup_missing_add(json_t *cluster, size_t place, const struct err *why);
// Adds those of another cluster backup's keyspaces that this one does not list at all.
void backup_missing_add_unknown(json_t *cluster, const json_t *others);
// Returns a new array of their names, with SHARD_JOBS_KEYSPACE if the ledger checkpoints are
// missing.
json_t *backup_missing_names(const json_t *cluster);
// Appends ", without NAME, NAME" if any is missing, and returns the text.
const char *backup_missing_text(const json_t *cluster, struct buf *out);
// Warns of the keyspaces that the NULL-terminated members of `restore --all` leave out, and returns
// a new array of their names. A keyspace counts as restored if any of its homes is.
json_t *backup_missing_warn(struct cli *cli, const struct backup_inventory *inventory,
                            const json_t *cluster, const struct backup_manifest *const *members);
