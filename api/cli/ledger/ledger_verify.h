// SPDX-License-Identifier: Apache-2.0
// ledger_verify.h - checks every record of a ledger, their order, and their erasures.
// Invariants: beyond one file, it holds two bits per record up to the last erased one.
// Ownership:  the caller releases `gaps`, whatever the status.
// Thread:     one. Another process may append to the ledger or erase from it meanwhile.
// See:        docs/how-to/ledger.md; tests/unit/api/cli/ledger_test.c
#pragma once

#include "api/cli/ledger/ledger_reader.h"

typedef enum status (*ledger_visit_fn)(void *ctx, const struct ledger_reader *at, struct err *err);

struct ledger_report {
    // Optional, set by the caller: sees each record that is not erased.
    ledger_visit_fn visit;
    void *ctx;
    struct slice filter;  // rows and changes without this text are hashed, but not parsed
    // Results.
    uint64_t erased;
    uint64_t unfinished;  // records that are listed for erasure, but were still readable
    bool was_overtaken;   // an erasure was sealed during the check
    bool has_tail;        // lines follow the last sealed record
    uint64_t sealed_until;
    json_t *gaps;
};

NODISCARD enum status ledger_verify(struct ledger_tree *tree, const struct ledger_key *key,
                                    struct ledger_report *report, struct err *err);
// Checks the ledger, and visits the records of a key and every start record.
NODISCARD enum status ledger_search(struct ledger_tree *tree, struct slice key,
                                    ledger_visit_fn visit, void *ctx, struct err *err);
