// SPDX-License-Identifier: Apache-2.0
// Epochs are ordered by time, not by a counter. After a reset, a counter would be below that of the
// undone epochs, and only a quorum read could tell such a node from one that is behind.
#include "controlplane/catalog/catalog_internal.h"
#include "dataplane/base/minmax.h"

#include <string.h>

static const uint64_t WALL_MS_MAX = UINT64_MAX >> (CATALOG_EPOCH_RANDOM_BITS + 1);

const struct catalog_epochs *catalog_epochs(const struct catalog *self) {
    return self->heard_epochs.version > self->epochs.version ? &self->heard_epochs : &self->epochs;
}

static bool precedes_recovery(const struct catalog *self, const struct catalog_epochs *epochs) {
    return catalog_generation(epochs->version) < catalog_generation(self->version);
}

static uint64_t term_of(const struct catalog *self, const struct catalog_epochs *epochs) {
    return precedes_recovery(self, epochs) ? 0 : epochs->term;
}

uint64_t catalog_epochs_term(const struct catalog *self) {
    return term_of(self, catalog_epochs(self));
}

void catalog__epochs_encode(struct codec_writer *w, const struct catalog_epochs *self) {
    codec_put_varint(w, self->version);
    codec_put_varint(w, self->term);
    codec_put_u8(w, self->list.is_partial);
    codec_put_varint(w, self->list.count);
    for (uint32_t i = 0; i < self->list.count; i++) {
        codec_put_u64(w, self->list.items[i]);
    }
}

void catalog__epochs_decode(struct codec_reader *r, struct catalog_epochs *out) {
    struct catalog_epoch_list *list = &out->list;
    out->version = codec_get_varint(r);
    out->term = codec_get_varint(r);
    list->is_partial = codec_get_u8(r) != 0;
    const uint64_t count = codec_get_count(r, sizeof(uint64_t));
    if (out->version == 0 || count > CATALOG_EPOCHS_MAX) { codec_fail(r); }
    for (list->count = 0; list->count < count && r->status == STATUS_OK; list->count++) {
        list->items[list->count] = codec_get_u64(r);
        if (list->items[list->count] <= catalog_epoch_newest(list)) { codec_fail(r); }
    }
}

void catalog_add_epoch_encode(struct codec_writer *w, const struct catalog_add_epoch *self) {
    codec_put_u8(w, CATALOG_ADD_EPOCH);
    codec_put_varint(w, self->term);
    codec_put_varint(w, min_u64(self->wall_ms, WALL_MS_MAX));
    codec_put_u32(w, self->random);
}

void catalog__add_epoch_decode(struct codec_reader *r, struct catalog_add_epoch *out) {
    out->term = codec_get_varint(r);
    out->wall_ms = codec_get_varint(r);
    out->random = codec_get_u32(r);
    if (out->term == 0 || out->wall_ms > WALL_MS_MAX) { codec_fail(r); }
}

void catalog__apply_add_epoch(struct catalog *self, const struct catalog_add_epoch *command) {
    if (command->term == term_of(self, &self->epochs)) { return; }
    struct catalog_epoch_list *list = &self->epochs.list;
    const bool was_recovered = precedes_recovery(self, &self->epochs);
    const uint64_t wall_ms =
        max_u64(command->wall_ms, (catalog_epoch_newest(list) >> CATALOG_EPOCH_RANDOM_BITS) +
                                      (was_recovered ? CATALOG_EPOCHS_MAX : 1));
    // The survivors may lack some epochs, which the new one exceeds even if clocks were ahead.
    if (was_recovered) { *list = (struct catalog_epoch_list){.is_partial = true}; }
    if (list->count == CATALOG_EPOCHS_MAX) {
        memmove(list->items, list->items + 1, --list->count * sizeof(*list->items));
        list->is_partial = true;
    }
    list->items[list->count++] =
        wall_ms << CATALOG_EPOCH_RANDOM_BITS | command->random >> (32 - CATALOG_EPOCH_RANDOM_BITS);
    self->epochs.term = command->term;
    self->epochs.version = ++self->version;
}
