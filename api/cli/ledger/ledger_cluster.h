// SPDX-License-Identifier: Apache-2.0
// ledger_cluster.h - what a ledger reads from its cluster: the keyspace's identity, and its rows.
// Invariants: a record's members do not depend on the command's options.
// Ownership:  the caller releases returned JSON.
// Thread:     one.
// See:        api/cli/ledger/README.md; tests/cluster/ledger/ledger_test.py
#pragma once

#include "api/cli/ledger/ledger_record.h"
#include "api/cli/session/change_json.h"
#include "api/cli/session/session.h"
#include "dataplane/shard/shard.h"

// Only pins with a follower's prefix allow shard merges and swaps.
#define LEDGER_PIN_OWNER SHARD_FOLLOW_PIN_OWNER "ledger "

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
