// SPDX-License-Identifier: Apache-2.0
// ledger_internal.h - the parts of the ledger commands that need a cluster or S3.
// See:        api/tools/ledger/README.md; tests/cluster/ledger/ledger_test.py;
//             docs/how-to/ledger.md
#pragma once

#include "api/toolkit/follow/follower.h"
#include "api/toolkit/session/change_json.h"
#include "api/toolkit/session/session.h"
#include "api/tools/ledger/ledger.h"
#include "dataplane/shard/shard.h"

#define LEDGER_S3 "s3://"

// `config` is a file or NULL. The newest follower replaces the one before it.
NODISCARD enum status ledger_bucket_open(const char *url, const char *config, enum ledger_role role,
                                         struct ledger_store **out, struct err *err);

// --- What a ledger reads from its cluster: the keyspace's identity, and its rows.
// Invariants: a record's members do not depend on the command's options.
// Ownership:  the caller releases returned JSON.

// Only pins with a follower's prefix allow shard merges and swaps.
#define LEDGER_PIN_OWNER SHARD_FOLLOW_PIN_OWNER "ledger"

struct ledger_target {
    struct ledger_source source;  // without started_at; keyspace_id is 0 if none has the name
    const char *gap;              // why the known source's history has ended, or NULL
};
// Looks the name up, and compares the cluster with what the ledger has followed so far.
NODISCARD enum status ledger_cluster_ask(const struct session *session, const char *name,
                                         const struct ledger_source *known,
                                         struct ledger_target *out, struct err *err);

// Returns the members of the record for a row or a change.
json_t *ledger_cluster_members(const struct lc_change *change, struct lc_writers writers);

typedef enum status (*ledger_row_fn)(void *ctx, const struct lc_row *row, struct err *err);
// Visits the rows at a timestamp in key order, and resumes after a node failure.
NODISCARD enum status ledger_cluster_scan(const struct session *session, uint64_t at,
                                          ledger_row_fn visit, void *ctx, struct err *err);

// --- The last checkpoint that a job has signed with each key, in SHARD_JOBS_KEYSPACE.
// Invariants: it is saved after it was published, and outlasts the job and its pin.

// FAILED_PRECONDITION unless the writer's ledger extends that checkpoint.
NODISCARD enum status ledger_last_check(const struct session *session,
                                        const struct ledger_writer *writer, struct err *err);
// Does nothing unless the command runs as a job.
NODISCARD enum status ledger_last_save(const struct session *session,
                                       const struct ledger_writer *writer, struct err *err);

// --- The pin that retains a ledger's unsealed changes, and remembers its checkpoint.
// Invariants: the pin names only a durable checkpoint, so the ledger always extends it.

uint64_t ledger_pin_id(const struct ledger_key *key);
// FAILED_PRECONDITION: the ledger is an old copy, a fork, or a second ledger with the same key.
// SNAPSHOT_TOO_OLD, unless it `starts` from a snapshot: the cluster may have lost sealed changes.
// Without a pin it cannot tell, and sets *out_is_gone. If that is NULL, it returns UNAVAILABLE
// unless it `starts`.
NODISCARD enum status ledger_pin_check(struct cli *cli, const struct ledger_writer *writer,
                                       bool starts, bool *out_is_gone, struct err *err);
// Retains the history from `at`, or all that is left for 0. With out_present it claims the record,
// and raises that above all acknowledged commits. SNAPSHOT_TOO_OLD: that history is gone.
NODISCARD enum status ledger_pin_set(struct follower_record *record,
                                     const struct ledger_writer *writer, uint64_t at,
                                     uint64_t *out_present, struct err *err);
// Claims the record, and returns a current timestamp outside any in-place restore.
NODISCARD enum status ledger_pin_snapshot(struct follower_record *record,
                                          const struct ledger_writer *writer, uint64_t *out_at,
                                          struct err *err);

// --- Appends the changes of a keyspace to its ledger.
// Invariants: a seal follows exactly the changes up to its timestamp. The pin moves only to a
//             durable seal. Where changes may be missing, a new start follows.
// Ownership:  borrows what it points to.
// Thread:     the main one, since it handles SIGINT and SIGTERM.

struct ledger_follow {
    struct cli *cli;  // with a connected session
    const char *keyspace;
    struct ledger_store *store;
    struct ledger_checkpoint since;  // that the ledger must extend; all zero if none was given
    const struct ledger_key *key;
    uint64_t interval_ms;
    bool once;
    bool accepts_gap;
    bool must_exist;
};

// Retries during outages. SNAPSHOT_TOO_OLD: the ledger cannot continue without a gap.
NODISCARD enum status ledger_follow(const struct ledger_follow *options, struct err *err);

// --- Verifies a ledger, and compares it with the keyspace at its last seal.
// Invariants: memory is bounded. The temporary file holds keys, but only hashes of values.
// Ownership:  as for ledger_verify.

struct ledger_live {
    const struct session *session;
    const char *keyspace;
    uint64_t rows;  // result: how many were compared
};

// CORRUPT names the first key that differs.
NODISCARD enum status ledger_live_verify(struct ledger_live *live, struct ledger_tree *tree,
                                         const struct ledger_key *key, struct ledger_report *report,
                                         struct err *err);
