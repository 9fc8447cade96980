// SPDX-License-Identifier: Apache-2.0
// backup_home_peers.h - all homes of a restore's source: their merged rows, their records, and what
// is lost.
// Invariants: each other home is merged, or compared, or reported as unreadable.
// Ownership:  the caller closes the peers, whatever the status. They borrow the order.
// Thread:     one.
// See:        docs/internals/protocols/restore.md; tests/cluster/regions/homes_restore_test.py
#pragma once

#include "api/cli/backup/backup_home_join.h"
#include "api/cli/backup/backup_home_records.h"
#include "api/cli/backup/backup_replay.h"
#include "api/cli/backup/backup_restore.h"

// Another home of the source, at the restored time or as close before it as possible.
struct backup_home_peer {
    struct backup_home home;
    const struct backup_manifest *of;    // NULL = there is no copy
    const struct backup_manifest *base;  // `of` before a log was replayed
    struct backup_source *rows;
    struct backup_source *records;
    bool is_merged;
    bool lacks_records;
    struct err err;  // why its rows or records cannot be read
    struct backup_replay saved;
    struct backup_manifest live;
    struct backup_manifest outbox;
    struct session session;
    struct backup_source *live_records;
};

// All fields are read-only.
struct backup_home_peers {
    bool keeps_pins;  // of live homes, because a resumed restore must merge the same rows
    struct backup_restore order;  // with the merged rows
    struct backup_home_join join;
    size_t count;
    struct backup_home_peer items[SHARD_HOME_NUMBERS];
    uint64_t imported[SHARD_HOME_NUMBERS];  // by home number: the time of its saved messages, or 0
};

// Lists the homes that the source had, as far as that is known.
void backup_home_saved(const struct backup_restore *order, struct backup_homes *out);
// Opens the other homes of the order's source. An ordinary keyspace has none.
NODISCARD enum status backup_home_peers_open(struct cli *cli, const struct session *session,
                                             const struct backup_restore *order,
                                             struct backup_home_peers **out, struct err *err);
void backup_home_peers_close(struct backup_home_peers *self);
// Imports the records of all homes, once the rows are restored. Adds an item to the array `report`
// for each other home.
NODISCARD enum status backup_home_peers_finish(struct backup_home_peers *self,
                                               const struct backup_home_records *to, json_t *report,
                                               struct err *err);
// Prints the losses in such a report.
void backup_home_print_losses(FILE *out, const char *loaded, const json_t *report);
