// SPDX-License-Identifier: Apache-2.0
// A hot key is sent once per page and joined once per transaction, however often it changed.
#include "txn/homes/homes_internal.h"

struct homes_change *homes_batch_find(const struct homes_batch *self, struct slice key) {
    struct homes_change *change;
    HASH_FIND(hh, self->changes, key.data, key.size, change);
    return change;
}

struct homes_change *homes_batch_add(struct homes_batch *self, const struct homes_row *row) {
    struct homes_change *change = homes_batch_find(self, row->key);
    if (change == NULL) {
        change = mem_alloc(sizeof(*change));
        change->key = bytes_copy(row->key);
        change->row.key = bytes_slice(change->key);
        HASH_ADD_KEYPTR(hh, self->changes, change->key->data, row->key.size, change);
        self->count++;
        self->size += row->key.size;
    }
    self->size += row->state.size - change->row.state.size;
    bytes_unref(change->state);
    change->state = bytes_copy(row->state);
    change->row.state = bytes_slice(change->state);
    crdt_vector_raise(&change->row.news, &row->news);
    return change;
}

void homes_batch_remove(struct homes_batch *self, struct homes_change *change) {
    HASH_DEL(self->changes, change);
    self->count--;
    self->size -= change->row.key.size + change->row.state.size;
    bytes_unref(change->key);
    bytes_unref(change->state);
    mem_free(change);
}

void homes_batch_clear(struct homes_batch *self) {
    while (self->changes != NULL) {
        homes_batch_remove(self, self->changes);
    }
}
