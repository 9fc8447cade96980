// SPDX-License-Identifier: Apache-2.0
// ledger_proof.h - proves that a ledger contains a record, in C2SP's tlog-proof format.
// Invariants: a proof reveals no other record.
// Ownership:  the caller deinits the record, whatever the status.
// Thread:     one.
// See:        docs/how-to/ledger.md; tests/unit/api/cli/ledger_test.c
#pragma once

#include "api/cli/ledger/ledger_record.h"
#include "api/cli/ledger/ledger_tree.h"

struct ledger_proof {
    uint64_t index;
    struct ledger_record record;
    struct ledger_checkpoint checkpoint;
};

// Appends a proof of the key's last record at or before `at`; UINT64_MAX = of its last record.
NODISCARD enum status ledger_prove(struct ledger_tree *tree, struct slice key, uint64_t at,
                                   struct buf *out, struct err *err);
// Accepts any bytes, and returns CORRUPT unless they are a valid proof.
NODISCARD enum status ledger_proof_check(struct slice text, const struct ledger_key *key,
                                         struct ledger_proof *out, struct err *err);
