// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/bulk/batch.h"

#include "api/toolkit/base/text.h"

#include <stdlib.h>
#include <string.h>

// The bytes move while they grow, so a row is kept with its place in them.
struct kept {
    struct pipeline_row row;
    size_t at;
};

void batch_init(struct batch *self) {
    *self = (struct batch){0};
    buf_init(&self->bytes, TEXT_BUF_MAX);
    buf_init(&self->rows, TEXT_BUF_MAX);
}

void batch_deinit(struct batch *self) {
    buf_deinit(&self->bytes);
    buf_deinit(&self->rows);
}

void batch_add(struct batch *self, const struct pipeline_row *row) {
    const struct kept kept = {*row, self->bytes.size};
    text_add(&self->rows, slice_make(&kept, sizeof(kept)));
    text_add(&self->bytes, row->key);
    text_add(&self->bytes, row->value);
    self->repeats |= row->repeats;
    self->count++;
}

struct pipeline_row batch_row(const struct batch *self, uint32_t i) {
    struct kept kept;
    memcpy(&kept, self->rows.data + i * sizeof(kept), sizeof(kept));
    kept.row.key.data = self->bytes.data + kept.at;
    kept.row.value.data = kept.row.key.data + kept.row.key.size;
    return kept.row;
}

void batch_split(struct batch *self, struct batch *out) {
    for (uint32_t i = self->count / 2; i < self->count; i++) {
        const struct pipeline_row row = batch_row(self, i);
        batch_add(out, &row);
    }
    self->count -= out->count;
    self->rows.size -= out->rows.size;
    self->bytes.size -= out->bytes.size;
}

void batch_later_keys(const struct batch *self, struct keyset *out) {
    for (uint32_t i = 0; i < self->count; i++) {
        (void)keyset_add(out, batch_row(self, i).key);
    }
    const size_t half = out->count / 2;
    keyset_clear(out);
    for (uint32_t i = self->count; out->count < half;) {
        (void)keyset_add(out, batch_row(self, --i).key);
    }
}

struct lc_condition batch_deadline(const struct batch *self) {
    struct lc_condition earliest = {.kind = LC_COMMIT_BEFORE};
    struct keyset later_keys = {0};
    if (self->repeats) { keyset_init(&later_keys); }
    for (uint32_t i = self->count; i-- > 0;) {
        const struct pipeline_row row = batch_row(self, i);
        if (self->repeats && !keyset_add(&later_keys, row.key)) { continue; }
        if (row.deadline != 0 && (earliest.timestamp == 0 || row.deadline < earliest.timestamp)) {
            earliest.key = row.key;
            earliest.timestamp = row.deadline;
        }
    }
    keyset_deinit(&later_keys);
    return earliest;
}

void batch_conditions(const struct batch *self, struct lc_condition *out) {
    for (uint32_t i = 0; i < self->count; i++) {
        const struct pipeline_row row = batch_row(self, i);
        out[i] = (struct lc_condition){row.replaces != 0 ? LC_VERSION_EQUALS : LC_ABSENT, row.key,
                                       .timestamp = row.replaces};
    }
}

// Equal keys keep their order, which is that of their addresses.
static int by_key(const void *left, const void *right) {
    const struct slice a = ((const struct lc_mutation *)left)->key;
    const struct slice b = ((const struct lc_mutation *)right)->key;
    const int order = slice_compare(a, b);
    return order != 0 ? order : (a.data > b.data) - (a.data < b.data);
}

static struct lc_mutation mutation_of(const struct pipeline_row *row, bool deletes) {
    if (deletes) { return (struct lc_mutation){.kind = LC_DELETE, .key = row->key}; }
    if (row->type == 0) { return lifetime_put(row->lifetime, row->key, row->value); }
    if (row->adds) {
        return (struct lc_mutation){
            LC_MERGE, row->key, .merge = {row->type, .has_min = row->stock, .amount = row->amount}};
    }
    // A typed row keeps its own expiry time, but takes no default TTL.
    const uint64_t expires_at = row->lifetime.kind == LIFETIME_UNTIL ? row->lifetime.amount : 0;
    return lc_mutation_assign_until(row->key, row->type, row->value, expires_at);
}

uint32_t batch_mutations(const struct batch *self, bool deletes, struct lc_mutation *out) {
    bool ascending = true;  // as in a restore or a range deletion
    for (uint32_t i = 0; i < self->count; i++) {
        const struct pipeline_row row = batch_row(self, i);
        out[i] = mutation_of(&row, deletes || row.deletes);
        ascending = ascending && (i == 0 || slice_compare(out[i - 1].key, row.key) < 0);
    }
    if (ascending) { return self->count; }
    qsort(out, self->count, sizeof(*out), by_key);
    uint32_t count = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        if (i + 1 == self->count || !slice_equal(out[i].key, out[i + 1].key)) {
            out[count++] = out[i];
        }
    }
    return count;
}
