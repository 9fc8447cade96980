// SPDX-License-Identifier: Apache-2.0
// A slow transaction among quick ones conflicts on a different key each time. It can only commit if
// it locks everything that it will read, before its snapshot is chosen.
#include "api/client/txn_internal.h"

static uint32_t lc_lock_set_find(const struct lc_lock_set *self, struct slice key) {
    uint32_t at = 0;
    while (at < self->count && !slice_equal(bytes_slice(self->keys[at]), key)) {
        at++;
    }
    return at;
}

void lc__lock_set_add(struct lc_lock_set *self, struct slice key) {
    if (self->count < LC_LOCKS_MAX && lc_lock_set_find(self, key) == self->count) {
        self->keys[self->count++] = bytes_copy(key);
    }
}

void lc__lock_set_promote(struct lc_lock_set *self, struct slice key) {
    if (lc_lock_set_find(self, key) == LC_LOCKS_MAX) { bytes_unref(self->keys[--self->count]); }
    lc__lock_set_add(self, key);
    for (uint32_t at = lc_lock_set_find(self, key); at > 0; at--) {
        struct bytes *promoted = self->keys[at];
        self->keys[at] = self->keys[at - 1];
        self->keys[at - 1] = promoted;
    }
}

enum status lc__lock_set_acquire(const struct lc_lock_set *self, struct lc_txn *txn) {
    struct slice keys[LC_LOCKS_MAX];
    struct lc_reply reply;
    for (uint32_t i = 0; i < self->count; i++) {
        keys[i] = bytes_slice(self->keys[i]);
    }
    const struct lc_txn_read read = {.keys = keys, .key_count = self->count, .for_update = true};
    const enum status st = lc_txn_read(txn, &read, &reply);
    lc_reply_free(&reply);
    txn->holds = false;  // the body has not asked for these
    return st;
}

void lc__lock_set_clear(struct lc_lock_set *self) {
    while (self->count > 0) {
        bytes_unref(self->keys[--self->count]);
    }
}
