// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/bulk/guard.h"

#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/key.h"
#include "dataplane/base/tables.h"

#include <string.h>

struct guard_conflict {
    struct table_handle hh;
    uint64_t tag;
    const char *difference;
    uint8_t key[];
};

void guard_init(struct guard *self, bool last_wins, bool has_default_ttl) {
    *self = (struct guard){.last_wins = last_wins, .has_default_ttl = has_default_ttl};
    keyset_init(&self->written);
}

void guard_deinit(struct guard *self) {
    while (self->conflicts != NULL) {
        struct guard_conflict *conflict = self->conflicts;
        HASH_DEL(self->conflicts, conflict);
        mem_free(conflict);
    }
    keyset_deinit(&self->written);
}

// --- This pipeline's own rows

void guard_committed(struct guard *self, const struct batch *batch, uint64_t timestamp) {
    for (uint32_t i = 0; self->last_wins && i < batch->count; i++) {
        const uint64_t mark = hash64(batch_row(batch, i).key, timestamp);
        (void)keyset_add(&self->written, slice_make(&mark, sizeof(mark)));
    }
}

static bool is_own(const struct guard *self, struct slice key, uint64_t version) {
    const uint64_t mark = hash64(key, version);
    return keyset_has(&self->written, slice_make(&mark, sizeof(mark)));
}

void guard_forget(struct guard *self) {
    keyset_clear(&self->written);
}

// --- Comparing

// A TTL counts from the commit, so a rerun cannot expect the same expiry time.
static bool has_same_expiry(const struct guard *self, const struct pipeline_row *row,
                            uint64_t expires_at) {
    if (row->lifetime.kind == LIFETIME_UNTIL) { return expires_at == row->lifetime.amount; }
    if (row->type != 0) { return expires_at == 0; }
    return (expires_at != 0) == (row->lifetime.kind == LIFETIME_FOR || self->has_default_ttl);
}

// Returns NULL if writing the row would change nothing.
static const char *difference_of(const struct guard *self, const struct pipeline_row *row,
                                 const struct lc_row *stored) {
    if (stored->type != row->type) { return "type"; }
    if (!slice_equal(stored->value, row->value)) { return "value"; }
    return has_same_expiry(self, row, lc_row_expires_at(stored)) ? NULL : "expiry time";
}

static void set_conflict(struct guard *self, const struct pipeline_row *row,
                         const char *difference) {
    struct guard_conflict *conflict = NULL;
    HASH_FIND(hh, self->conflicts, row->key.data, row->key.size, conflict);
    if (conflict != NULL) {
        HASH_DEL(self->conflicts, conflict);
        mem_free(conflict);
    }
    if (difference == NULL) { return; }
    conflict = mem_alloc(sizeof(*conflict) + row->key.size);
    conflict->tag = row->tag;
    conflict->difference = difference;
    memcpy(conflict->key, row->key.data, row->key.size);
    HASH_ADD_KEYPTR(hh, self->conflicts, conflict->key, row->key.size, conflict);
}

void guard_compare(struct guard *self, const struct batch *batch, const struct lc_row *stored,
                   struct batch *out_rest) {
    for (uint32_t i = 0; i < batch->count; i++) {
        struct pipeline_row row = batch_row(batch, i);
        const bool is_foreign = stored[i].found && !is_own(self, row.key, stored[i].version);
        set_conflict(self, &row, is_foreign ? difference_of(self, &row, &stored[i]) : NULL);
        if (is_foreign) { continue; }
        row.replaces = stored[i].found ? stored[i].version : 0;
        batch_add(out_rest, &row);
    }
}

uint32_t guard_conflict_count(const struct guard *self) {
    return HASH_COUNT(self->conflicts);
}

uint64_t guard_describe(const struct guard *self, struct err *err) {
    ARENA_SCOPE;
    const struct guard_conflict *first = self->conflicts;
    ASSERT(first != NULL);
    for (const struct guard_conflict *it = first; it != NULL; it = it->hh.next) {
        if (it->tag < first->tag) { first = it; }
    }
    (void)err_set(err, STATUS_ALREADY_EXISTS, "key %.100s already exists with a different %s",
                  key_quote(slice_make(first->key, first->hh.keylen)), first->difference);
    return first->tag;
}
