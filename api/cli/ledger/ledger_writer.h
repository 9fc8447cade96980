// SPDX-License-Identifier: Apache-2.0
// ledger_writer.h - appends records to a ledger, and signs them.
// Invariants: a checkpoint is signed only once its records and tiles are durable. It is published
//             only once it is durable itself. So no crash can fork the ledger.
// Ownership:  borrows the directory and the key. After any error, only close is allowed.
// Thread:     one. It holds the turn to write from open to close.
// See:        api/cli/ledger/README.md; tests/unit/api/cli/ledger_test.c
#pragma once

#include "api/cli/ledger/ledger_dir.h"
#include "api/cli/ledger/ledger_reader.h"

// All fields are read-only.
struct ledger_writer {
    const struct ledger_dir *dir;
    const struct ledger_key *key;
    struct ledger_tree *tree;
    struct ledger_checkpoint head;  // the last that was published; all zero in a new ledger
    uint64_t sealed_until;
    uint64_t seal_index;  // of the last seal
    struct ledger_source source;
    bool is_ready;      // it has cleaned, and no checkpoint is in doubt
    struct buf bundle;  // the entries of the right edge
    struct buf lines;   // not yet written to the last file
    uint64_t file;      // the index of that file's first record
    size_t file_size;
};

// Finishes an interrupted commit, and reads the last seal. It removes nothing.
NODISCARD enum status ledger_writer_open(struct ledger_writer *self, const struct ledger_dir *dir,
                                         const struct ledger_key *key, struct err *err);
// Discards the records that were not committed.
void ledger_writer_close(struct ledger_writer *self);
// Runs ledger_clean. It must precede the first record, and follow the commit of an erasure.
NODISCARD enum status ledger_writer_clean(struct ledger_writer *self, struct err *err);
// Takes ownership of `members`.
NODISCARD enum status ledger_writer_add(struct ledger_writer *self, struct ledger_entry entry,
                                        json_t *members, struct err *err);
NODISCARD enum status ledger_writer_commit(struct ledger_writer *self, struct err *err);
// Adds a seal, and commits.
NODISCARD enum status ledger_writer_seal(struct ledger_writer *self, struct ledger_source source,
                                         uint64_t timestamp, struct err *err);
