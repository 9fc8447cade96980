// SPDX-License-Identifier: Apache-2.0
// ledger_tree.h - the Merkle tree of a ledger, stored as in C2SP's tlog-tiles.
// Invariants: every hash and entry that it returns has been checked against the checkpoint. It
//             holds two tiles per level, whatever the size of the tree.
// Ownership:  borrows the directory's descriptor.
// Thread:     one. Another process may append to the ledger meanwhile.
// See:        api/cli/ledger/README.md; tests/unit/api/cli/ledger_test.c
#pragma once

#include "api/cli/ledger/ledger_file.h"
#include "api/cli/ledger/ledger_note.h"

#define LEDGER_CHECKPOINT "checkpoint"

enum { LEDGER_ENTRIES = -1 };  // the level of entry bundles

struct ledger_tile {
    int level;
    uint64_t index;
    uint32_t width;
};
char *ledger_tile_path(struct ledger_tile tile, char out[LEDGER_PATH_SIZE]);
// Returns the partial tile at the right edge of a tree of `count` records. Its width may be 0.
struct ledger_tile ledger_tile_edge(int level, uint64_t count);

struct ledger_tree {
    int dir;
    struct buf note;  // the text of the checkpoint
    // A writer advances these two.
    uint64_t count;
    struct ledger_hash edge[LEDGER_LEVELS][LEDGER_TILE_WIDTH];
    // Private: the last full tile of each level, and the last entry bundle.
    struct ledger_hash full[LEDGER_LEVELS][LEDGER_TILE_WIDTH];
    uint64_t full_number[LEDGER_LEVELS];  // index + 1; 0 = none
    struct buf bundle;
    struct slice entries[LEDGER_TILE_WIDTH];
    uint64_t entries_start, entries_end;
};

// Creates an empty tree.
struct ledger_tree *ledger_tree_create(int dir);
// NULL is allowed.
void ledger_tree_destroy(struct ledger_tree *self);
// Loads the checkpoint at `path`, and the right edge. Without a key, the signature is not checked.
NODISCARD enum status ledger_tree_open(struct ledger_tree *self, const char *path,
                                       const struct ledger_key *key, struct err *err);
// Returns the hash of the records [start, end), which must form a node of some prefix of the tree.
NODISCARD enum status ledger_tree_hash(struct ledger_tree *self, uint64_t start, uint64_t end,
                                       struct ledger_hash *out, struct err *err);
struct ledger_checkpoint ledger_tree_head(struct ledger_tree *self);
// FAILED_PRECONDITION unless `older` is a prefix of the tree.
NODISCARD enum status ledger_tree_extends(struct ledger_tree *self,
                                          const struct ledger_checkpoint *older, struct err *err);
// The entry is valid until the next call.
NODISCARD enum status ledger_tree_entry(struct ledger_tree *self, uint64_t index, struct slice *out,
                                        struct err *err);
