// SPDX-License-Identifier: Apache-2.0
// Counts insertions, deletions, replacements and swaps of neighbours, without regard to case.
#include "api/toolkit/base/suggest.h"

#include "dataplane/base/minmax.h"

#include <ctype.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

static bool same(char a, char b) {
    return tolower((unsigned char)a) == tolower((unsigned char)b);
}

static size_t distance(const char *a, size_t rows, const char *b, size_t columns) {
    size_t edits[SUGGEST_WORD_SIZE][SUGGEST_WORD_SIZE];
    for (size_t i = 0; i <= rows; i++) {
        for (size_t k = 0; k <= columns; k++) {
            size_t best = i + k;
            if (i > 0 && k > 0) {
                best = min_u64(min_u64(edits[i - 1][k], edits[i][k - 1]) + 1,
                               edits[i - 1][k - 1] + !same(a[i - 1], b[k - 1]));
            }
            if (i > 1 && k > 1 && same(a[i - 1], b[k - 2]) && same(a[i - 2], b[k - 1])) {
                best = min_u64(best, edits[i - 2][k - 2] + 1);
            }
            edits[i][k] = best;
        }
    }
    return edits[rows][columns];
}

void suggest_offer(struct suggest *self, const char *lead, const char *word) {
    const size_t typed = strlen(self->typed);
    const size_t size = strlen(word);
    if (typed < 2 || typed >= SUGGEST_WORD_SIZE || size >= SUGGEST_WORD_SIZE) { return; }
    size_t edits = distance(self->typed, typed, word, size);
    if (strncmp(self->typed, word, typed) == 0) { edits = min_u64(edits, 1); }
    if (edits > (typed < 6 ? 1 : 2) || (self->text[0] != '\0' && edits >= self->distance)) {
        return;
    }
    self->distance = edits;
    (void)snprintf(self->text, sizeof(self->text), "; did you mean %s%s?", lead, word);
}
