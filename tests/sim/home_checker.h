// SPDX-License-Identifier: Apache-2.0
// home_checker.h - checks snapshots of an active-active keyspace against the transactions issued.
// Invariants: it knows nothing of entries, vectors or joins. A write is visible exactly if it has
//             arrived, and no write has arrived that saw it and undid it.
// Ownership:  values.
// Thread:     pure.
// See:        tests/sim/homes.md; tests/sim/home_checker_test.c
#pragma once

#include <stdbool.h>
#include <stdint.h>

// A history covers one group of keys. Sets of its transactions are bit masks.
enum { HOME_TXNS_MAX = 32 };

// The register and the counter reveal which transactions they show. A set element does not.
enum home_item { HOME_REGISTER, HOME_COUNTER, HOME_ELEMENT_A, HOME_ELEMENT_B, HOME_ITEM_COUNT };

struct home_txn {
    uint32_t home;
    bool adds[HOME_ITEM_COUNT];
    bool clears[HOME_ITEM_COUNT];
    bool validates;  // it commits only if what it clears is unchanged since its snapshot
    int64_t stock;   // the amount that it deposits or sells
    bool deletes_stock;
    // Private.
    uint32_t causes;
    uint32_t seen;
    uint32_t may_have_seen;
    uint32_t undoes[HOME_ITEM_COUNT];
    uint32_t may_undo[HOME_ITEM_COUNT];
};

struct home_history {
    struct home_txn txns[HOME_TXNS_MAX];
    uint32_t count;
    uint32_t refused;
    uint32_t before_force;  // committed before any home was removed by force
};

struct home_view {
    uint32_t home;
    uint32_t partial_homes;           // a bit for each home whose transactions may show in part
    uint32_t required;                // transactions that the snapshot must include
    uint32_t receipts;                // each transaction also writes a key of its own
    uint32_t items[HOME_ITEM_COUNT];  // for an element: nonzero if it is present
    int64_t stock;
    bool may_discard;   // a home was removed by force, so a delete may discard its frozen share
    bool may_oversell;  // an heir was named for one, and the command has warned of this
};

// Records a transaction whose client has just read `view`. Returns its number.
uint32_t home_history_add(struct home_history *self, struct home_txn txn,
                          const struct home_view *view);
// Returns the deletes that may have discarded a frozen share, if a home was removed by force.
uint32_t home_history_discards(const struct home_history *self);
// Returns the violation, or NULL. The view also narrows down what blind writes can have seen.
const char *home_history_check(struct home_history *self, const struct home_view *view);
