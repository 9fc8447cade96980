// SPDX-License-Identifier: Apache-2.0
// ledger_live.h - verifies a ledger, and compares it with the keyspace at its last seal.
// Invariants: memory is bounded. The temporary file holds keys, but only hashes of values.
// Ownership:  as for ledger_verify.
// Thread:     one.
// See:        docs/how-to/ledger.md; tests/cluster/ledger/ledger_test.py
#pragma once

#include "api/cli/ledger/ledger_verify.h"

struct ledger_live {
    const struct session *session;
    const char *keyspace;
    uint64_t rows;  // result: how many were compared
    bool differs;   // result: the error is about a key, not a file
};

// CORRUPT names the first key that differs.
NODISCARD enum status ledger_live_verify(struct ledger_live *live, struct ledger_tree *tree,
                                         const struct ledger_key *key, struct ledger_report *report,
                                         struct err *err);
