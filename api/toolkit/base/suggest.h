// SPDX-License-Identifier: Apache-2.0
// suggest.h - finds the known word that a mistyped one was meant to be.
// Invariants: of equally near candidates the first one wins; a far one is never suggested.
// Ownership:  borrows the typed word; copies the best candidate.
// Thread:     confined to its owner.
// See:        tests/cluster/cli/basic_commands_test.py
#pragma once

#include <stddef.h>

enum { SUGGEST_WORD_SIZE = 64 };

// Begins as {.typed = word}.
struct suggest {
    const char *typed;
    size_t distance;                    // private
    char text[SUGGEST_WORD_SIZE + 32];  // read-only: "; did you mean X?", or empty
};

// Compares `word` with the typed one; a suggestion shows it behind `lead`.
void suggest_offer(struct suggest *self, const char *lead, const char *word);
