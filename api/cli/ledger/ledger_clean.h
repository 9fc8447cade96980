// SPDX-License-Identifier: Apache-2.0
// ledger_clean.h - removes what a checkpoint does not cover, and the lines that it lists as erased.
// Invariants: it is safe to interrupt and to repeat. Lines are erased in order, so a key's final
//             delete goes last.
// Ownership:  arguments are borrowed.
// Thread:     one, which has the turn to write.
// See:        api/cli/ledger/README.md; tests/unit/api/cli/ledger_test.c
#pragma once

#include "api/cli/ledger/ledger_dir.h"
#include "api/cli/ledger/ledger_tree.h"

// Removes the tiles under `path` that lie beyond `count` records, or that a full tile has replaced.
NODISCARD enum status ledger_clean_tiles(const struct ledger_dir *dir, const char *path,
                                         uint64_t count, struct err *err);
// The tree must be that of the durable checkpoint. *out_last_file is the index of the last file's
// first record.
NODISCARD enum status ledger_clean(const struct ledger_dir *dir, struct ledger_tree *tree,
                                   uint64_t *out_last_file, struct err *err);
