// SPDX-License-Identifier: Apache-2.0
// ledger_hash.h - SHA-256, and the Merkle tree hashes of RFC 6962.
// Invariants: an array of hashes has the layout of a tile.
// Ownership:  values.
// Thread:     any.
// See:        docs/how-to/ledger.md; tests/unit/api/cli/ledger_test.c
#pragma once

#include "dataplane/base/bytes.h"

enum { LEDGER_HASH_SIZE = 32, LEDGER_TILE_HEIGHT = 8, LEDGER_TILE_WIDTH = 256, LEDGER_LEVELS = 7 };
#define LEDGER_COUNT_MAX ((UINT64_C(1) << (LEDGER_LEVELS * LEDGER_TILE_HEIGHT)) - 1)

struct ledger_hash {
    uint8_t bytes[LEDGER_HASH_SIZE];
};

// Hashes the concatenation.
struct ledger_hash ledger_hash_of(struct slice first, struct slice second);
struct ledger_hash ledger_hash_leaf(struct slice entry);
struct ledger_hash ledger_hash_node(struct ledger_hash left, struct ledger_hash right);
// `count` is a power of two, up to the width of a tile.
struct ledger_hash ledger_hash_subtree(const struct ledger_hash *hashes, size_t count);
bool ledger_hash_equal(struct ledger_hash a, struct ledger_hash b);
