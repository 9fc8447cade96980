// SPDX-License-Identifier: Apache-2.0
// ledger_follow.h - appends the changes of a keyspace to its ledger.
// Invariants: a seal follows exactly the changes up to its timestamp. The pin moves only to a
//             durable seal. Where changes may be missing, a new start follows.
// Ownership:  borrows what it points to.
// Thread:     the main one, since it handles SIGINT and SIGTERM.
// See:        docs/how-to/ledger.md; tests/cluster/ledger/ledger_test.py
#pragma once

#include "api/cli/ledger/ledger_writer.h"

struct ledger_follow {
    struct cli *cli;  // with a connected session
    const char *keyspace;
    const struct ledger_dir *dir;
    const struct ledger_key *key;
    uint64_t interval_ms;
    bool once;
    bool accepts_gap;
};

// Retries during outages. SNAPSHOT_TOO_OLD: the ledger cannot continue without a gap.
NODISCARD enum status ledger_follow(const struct ledger_follow *options, struct err *err);
