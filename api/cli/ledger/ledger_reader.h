// SPDX-License-Identifier: Apache-2.0
// ledger_reader.h - reads a ledger's records in order, one file at a time.
// Invariants: a line is returned only if it matches its entry in the tree, or is an erased change.
//             Lines beyond the tree are ignored.
// Ownership:  borrows the tree. Close a reader even if it failed to open.
// Thread:     one.
// See:        api/cli/ledger/README.md; tests/unit/api/cli/ledger_test.c
#pragma once

#include "api/cli/ledger/ledger_record.h"
#include "api/cli/ledger/ledger_tree.h"

#define LEDGER_RECORDS "records"

// A file ends with the record that takes it to LEDGER_FILE_SIZE.
enum { LEDGER_FILE_SIZE = 8 << 20, LEDGER_FILE_SIZE_MAX = 64 << 20 };

// All fields are read-only.
struct ledger_reader {
    struct ledger_tree *tree;
    uint64_t *files;  // the index of each file's first record, ascending
    size_t file_count;
    // The current file.
    size_t next_file;
    uint64_t file_end;  // the index at which the next file starts; UINT64_MAX if there is none
    char path[LEDGER_PATH_SIZE];
    struct buf text;
    struct slice rest;  // after the current record
    // The current record.
    uint64_t next_index;
    struct slice line;
    struct ledger_entry entry;
    bool is_erased;
    struct ledger_record record;  // after ledger_reader_parse
};

char *ledger_records_path(uint64_t first, char out[LEDGER_PATH_SIZE]);

NODISCARD enum status ledger_reader_open(struct ledger_reader *self, struct ledger_tree *tree,
                                         struct err *err);
void ledger_reader_close(struct ledger_reader *self);
// Moves forward to a record.
NODISCARD enum status ledger_reader_seek(struct ledger_reader *self, uint64_t index,
                                         struct err *err);
NODISCARD enum status ledger_reader_parse(struct ledger_reader *self, struct err *err);
// Moves to the last seal, and parses it. Only erase records follow it.
NODISCARD enum status ledger_reader_last_seal(struct ledger_reader *self, struct err *err);
// Returns CORRUPT, with the file and line of the current record.
enum status ledger_reader_fail(const struct ledger_reader *self, const char *why, struct err *err);
