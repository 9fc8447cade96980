// SPDX-License-Identifier: Apache-2.0
// backup_homes.h - merges the backups of several homes, and restores active-active keyspaces.
// See:        docs/internals/protocols/restore.md; tests/cluster/regions/homes_restore_test.py;
//             tests/cluster/regions/homes_backup_test.py
#pragma once

#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"
#include "api/tools/backup/staging/backup_staging.h"

// --- Merges the rows of several homes, as replication would have.
// Invariants: the result does not depend on the order of the homes, and has no `gone` rows. Memory
//             does not grow with the rows.
// Ownership:  borrows the sources that are added. Closing `source` ends the join.

struct backup_home_input {
    struct store_source *rows;
    struct crdt_progress progress;  // without spans if it cannot be merged
    struct store_row row;
    bool has_row;
};

struct backup_home_join {
    struct store_source source;  // first
    // Read-only: the values of this pass that a newer concurrent one hides.
    struct backup_key_list concurrent;
    // Private.
    size_t count;
    struct backup_home_input inputs[SHARD_HOME_NUMBERS];
    struct buf scratch;
    struct slice key;
};

void backup_home_join_init(struct backup_home_join *self, const struct backup_manifest *of,
                           struct store_source *rows);
// Adds another home before any row is read. Returns false if it or the first cannot be merged.
bool backup_home_join_add(struct backup_home_join *self, const struct backup_manifest *of,
                          struct store_source *rows);
// After a whole pass, warns of the concurrent values that it has left out. Unless `lossy` is set,
// they are FAILED_PRECONDITION instead.
NODISCARD enum status backup_home_join_check(const struct backup_home_join *self, struct cli *cli,
                                             bool lossy, struct err *err);
// Returns a timestamp up to which the result has all commits of a home, or 0.
uint64_t backup_home_join_position(const struct backup_home_join *self, uint32_t home);

// --- Imports outbox messages and transaction outcomes into new homes.
// Invariants: a message goes to one home. An outcome goes wherever its retry may arrive.

// Where records go. The fields after `to` may be zero.
struct backup_home_records {
    struct cli *cli;
    const struct session *session;
    const struct backup_homes *to;
    bool replaces;
    // By home number of the source: the replaced keyspace supersedes its records up to this time.
    uint64_t superseded[SHARD_HOME_NUMBERS];
    uint32_t drained;   // a bit for each such number whose messages have probably been delivered
    uint64_t restored;  // messages saved before this time may have been consumed by then
};

// Returns the home number, or 0 for an ordinary keyspace.
uint32_t backup_home_index(uint32_t keyspace);
// Returns the index in `to` of the home that takes the messages of a region.
size_t backup_home_records_index(const struct backup_home_records *self, const char *region);
// Imports one home's records. They go to the home in its region. Without one, the first home takes
// its messages, and all take its outcomes.
NODISCARD enum status backup_home_import(const struct backup_home_records *self,
                                         const struct backup_manifest *of,
                                         struct store_source *records, struct err *err);
// The same for a home of the source, without superseded records. The restored rows may lack its
// commits after `complete_until`, so their retries will be refused.
NODISCARD enum status backup_home_import_source(const struct backup_home_records *self,
                                                const struct backup_manifest *of,
                                                struct store_source *records,
                                                uint64_t complete_until, struct err *err);

// --- All homes of a restore's source: their merged rows, their records, and what is lost.
// Invariants: each other home is merged, or compared, or reported as unreadable.
// Ownership:  the caller closes the peers, whatever the status. They borrow the spec.

// Another home of the source, at the restored time or as close before it as possible.
struct backup_home_peer {
    struct backup_home home;
    const struct backup_manifest *of;    // NULL = there is no copy
    const struct backup_manifest *base;  // `of` before a log was replayed
    struct store_source *rows;
    struct store_source *records;
    bool is_merged;
    bool lacks_records;
    struct err err;  // why its rows or records cannot be read
    struct backup_replay saved;
    struct backup_manifest live;
    struct backup_manifest outbox;
    struct session session;
    struct store_source *live_records;
};

// All fields are read-only.
struct backup_home_peers {
    bool keeps_pins;  // of live homes, because a resumed restore must merge the same rows
    struct backup_restore spec;  // with the merged rows
    struct backup_home_join join;
    size_t count;
    struct backup_home_peer items[SHARD_HOME_NUMBERS];
    uint64_t imported[SHARD_HOME_NUMBERS];  // by home number: the time of its saved messages, or 0
};

// Lists the homes that the source had, as far as that is known.
void backup_home_saved(const struct backup_restore *spec, struct backup_homes *out);
// Opens the spec's source alone.
struct backup_home_peers *backup_home_peers_create(const struct backup_restore *spec);
// Opens the other homes of the spec's source too. An ordinary keyspace has none.
NODISCARD enum status backup_home_peers_open(struct cli *cli, const struct session *session,
                                             const struct backup_restore *spec,
                                             struct backup_home_peers **out, struct err *err);
void backup_home_peers_close(struct backup_home_peers *self);
// Imports the records of all homes, once the rows are restored. Adds an item to the array `report`
// for each other home.
NODISCARD enum status backup_home_peers_finish(struct backup_home_peers *self,
                                               const struct backup_home_records *to, json_t *report,
                                               struct err *err);
// Imports the superseded messages that the replaced homes have consumed, once their outboxes are
// copied. Adds the number of pending ones to *count. Those of a home that was saved before the
// restored time become dead letters, because the other homes may have their consumers' writes.
NODISCARD enum status backup_home_peers_requeue(struct backup_home_peers *self,
                                                const struct backup_home_records *to,
                                                uint64_t *count, struct err *err);
// Adds the saved pending messages of all homes to *out, and sets its time. Sets a bit in *places
// for each index in `to` that takes some home's messages.
NODISCARD enum status backup_home_peers_pending(struct backup_home_peers *self,
                                                const struct backup_home_records *to,
                                                struct backup_pending *out, uint32_t *places,
                                                struct err *err);

// --- Decides whether a restore creates an active-active keyspace, and where.
// Invariants: without --homes or --ignore-policy, no home is placed in a region that neither the
//             source nor the replaced keyspace had.
// See:        docs/how-to/restore.md

// Lists the regions of the new homes, which have no ids yet; none = the keyspace is ordinary.
// FAILED_PRECONDITION: no saved region has a live node.
NODISCARD enum status backup_home_regions(struct cli *cli, const struct session *session,
                                          const struct backup_restore *spec,
                                          struct backup_homes *out, struct err *err);

// --- Restores into an active-active keyspace.
// Invariants: a home never goes back in time, so the result is always a new keyspace. It gets its
//             name only when every home has all its rows.

// Creates homes in `regions`. Reports the result or the failure.
enum cli_exit backup_home_restore(struct cli *cli, struct backup_home_peers *source,
                                  const struct session *session,
                                  const struct backup_homes *regions);
// Deletes the staging keyspace of such a restore, if any, and lifts its fences. Reports likewise.
enum cli_exit backup_home_abort(struct cli *cli, const struct backup_restore *spec,
                                const struct session *session,
                                const struct backup_staging *staging);
