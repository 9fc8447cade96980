// SPDX-License-Identifier: Apache-2.0
// crdt_view.h - what clients see of a key in a home, beyond its value.
// Invariants: homes with the same entries report the same values in the same order.
// Ownership:  a visited value is valid during the visit.
// Thread:     pure.
// See:        docs/internals/protocols/active-active.md
#pragma once

#include "txn/command/command.h"

struct crdt_value {
    uint8_t type;      // as in command_row; a stock is a counter
    uint32_t home;     // the home number of its newest entry
    struct hlc_ts ts;  // that entry's commit timestamp
    struct slice value;
};

// Visits the concurrent values other than the row's own, newest first. A row without metadata has
// none. STATUS_CORRUPT.
NODISCARD enum status crdt_each_other(const struct command_row *row,
                                      void (*visit)(void *ctx, const struct crdt_value *other),
                                      void *ctx);
// Returns whether the row's value is a stock.
bool crdt_is_stock(const struct command_row *row);
// Returns a bit for each home whose writes a version brought to home `own`, or 0 if it came from a
// scan.
uint32_t crdt_writers(struct slice meta, uint32_t own);
