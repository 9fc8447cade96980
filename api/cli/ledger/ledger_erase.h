// SPDX-License-Identifier: Apache-2.0
// ledger_erase.h - erases all records of a key.
// Invariants: the erasure is sealed before the first line is removed.
// Ownership:  arguments are borrowed.
// Thread:     one.
// See:        docs/how-to/ledger.md; tests/unit/api/cli/ledger_test.c
#pragma once

#include "api/cli/ledger/ledger_writer.h"

struct ledger_erasure {
    struct slice key;
    const char *reason;  // UTF-8
    bool force;          // the key may still exist: a stopped ledger never records the delete
};

// FAILED_PRECONDITION: the key still exists. NOT_FOUND: it has no records, once an interrupted
// erasure is finished. An erased key leaves no trace, so it looks like a misspelled one.
NODISCARD enum status ledger_erase(struct ledger_writer *writer, struct ledger_erasure request,
                                   uint64_t *out_count, struct err *err);
