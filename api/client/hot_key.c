// SPDX-License-Identifier: Apache-2.0
// A weighted majority vote with a single candidate. Its conflicts raise the score. Transactions and
// other keys' conflicts lower it, and another key takes over once it is used up.
#include "api/client/hot_key.h"

#include <string.h>

enum { LC_SCORE_CONFLICT = 16, LC_SCORE_OTHER_KEY = 2, LC_SCORE_HOT = 64, LC_SCORE_MAX = 512 };

void lc__hot_key_conflict(struct lc_hot_key *self, uint32_t keyspace, struct slice key) {
    if (key.size == 0 || key.size > sizeof(self->key)) { return; }
    if (keyspace == self->keyspace && slice_equal(key, slice_make(self->key, self->size))) {
        if (self->score < LC_SCORE_MAX) { self->score += LC_SCORE_CONFLICT; }
    } else if (self->score > LC_SCORE_OTHER_KEY) {
        self->score -= LC_SCORE_OTHER_KEY;
    } else {
        self->score = LC_SCORE_CONFLICT;
        self->keyspace = keyspace;
        self->size = key.size;
        memcpy(self->key, key.data, key.size);
    }
}

struct slice lc__hot_key_route(struct lc_hot_key *self, uint32_t keyspace, struct slice first) {
    if (keyspace != self->keyspace || self->score == 0) { return first; }
    self->score--;
    return self->score >= LC_SCORE_HOT ? slice_make(self->key, self->size) : first;
}
