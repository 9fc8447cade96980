// SPDX-License-Identifier: Apache-2.0
// In the legacy format, what a shard knows of an id is the record of the newest space that has one.
// That alone is state: snapshots and digests show it as if it lay in the open space, and a snapshot
// leaves it there. Lists are thus each store's own affair. After a merge, a lineage decides among
// the closed spaces (apply_lineage.c).
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "txn/apply/apply_internal.h"

#include <string.h>

static const uint8_t kinds[] = {APPLY_LOCAL_OUTCOME, APPLY_LOCAL_TXN};

static enum status get_next(struct apply *self, const struct apply_shard *shard,
                            struct apply__lookup *lookup, struct buf *out) {
    if (lookup->place == 0 && !shard->has_legacy) { lookup->place++; }
    for (; lookup->place <= shard->closed_count; lookup->place++) {
        uint64_t name = shard->space;
        if (lookup->place > 0) {
            const struct apply_space *closed = &shard->closed[lookup->place - 1];
            // Ids that begin with the time pass all closed spaces by.
            if (memcmp(lookup->txn.v, closed->largest.v, sizeof(lookup->txn.v)) > 0) { continue; }
            name = closed->name;
        }
        if (apply__space_read(self, lookup->kind, name, lookup->txn, out) == STATUS_OK) {
            return STATUS_OK;
        }
    }
    return STATUS_NOT_FOUND;
}

// Continues from the first closed space that has the id, whose value is in `out`.
static enum status get_by_lineage(struct apply *self, const struct apply_shard *shard,
                                  struct apply__lookup *lookup, struct buf *out) {
    struct apply_stored *stored = mem_alloc_array(shard->closed_count, sizeof(*stored));
    uint32_t count = 0;
    do {
        stored[count++] = (struct apply_stored){shard->closed[lookup->place - 1].name,
                                                bytes_copy(buf_slice(out))};
        lookup->place++;
    } while (get_next(self, shard, lookup, out) == STATUS_OK);
    struct bytes *value =
        apply__lineage_evaluate(shard->lineage, lookup->kind, self->kept_us, stored, count);
    mem_free(stored);
    if (value == NULL) { return STATUS_NOT_FOUND; }
    buf_reset(out);
    if (buf_append(out, bytes_slice(value)) != STATUS_OK) {
        FATAL("out of memory for the record of a transaction");
    }
    bytes_unref(value);
    return STATUS_OK;
}

enum status apply__space_get(struct apply *self, const struct apply_shard *shard,
                             struct apply__lookup *lookup, struct buf *out) {
    const enum status st = get_next(self, shard, lookup, out);
    if (st != STATUS_OK || lookup->place == 0 || shard->lineage == NULL) { return st; }
    return get_by_lineage(self, shard, lookup, out);
}

uint64_t apply__space_size(const struct apply *self, uint64_t name) {
    ENGINE_MAY_BLOCK("index blocks only, for `shard show`, pins and after merges");
    uint64_t size = 0;
    for (size_t i = 0; i < sizeof(kinds); i++) {
        uint8_t low[APPLY_SHARD_KEY_SIZE];
        uint8_t high[APPLY_SHARD_KEY_SIZE];
        size += engine_approximate_size(
            self->engine, ENGINE_LOCAL, apply__shard_key(kinds[i], (struct shard_id){name}, low),
            apply__shard_key(kinds[i], (struct shard_id){name + 1}, high));
    }
    return size;
}

// --- Lists ---

const struct apply_space *apply__space_find(const struct apply_shard *shard, uint64_t name) {
    for (uint32_t i = 0; i < shard->closed_count; i++) {
        if (shard->closed[i].name == name) { return &shard->closed[i]; }
    }
    return NULL;
}

bool apply__legacy_space_is_listed(const struct apply *self, uint64_t name,
                                   struct shard_id except) {
    for (uint32_t i = 0; i < self->ranged_count; i++) {
        if (shard_id_equal(self->ranged[i]->id, except)) { continue; }
        if (apply__space_find(self->ranged[i], name) != NULL) { return true; }
    }
    return false;
}

static bool is_listed(const struct apply *self, uint64_t name) {
    return apply__legacy_space_is_listed(self, name, (struct shard_id){0});
}

void apply__legacy_space_close(struct apply *self, struct apply_shard *shard) {
    ASSERT_SLOW(!is_listed(self, shard->space));
    if (!shard->has_legacy) { return; }
    shard->has_legacy = false;
    struct apply_space space = {.name = shard->space, .needed = true};
    bool any = false;
    for (size_t i = 0; i < sizeof(kinds); i++) {
        any = apply__space_largest(self, kinds[i], space.name, &space.largest) || any;
    }
    if (!any) { return; }
    shard->closed = mem_realloc(shard->closed, (shard->closed_count + 1) * sizeof(space));
    memmove(shard->closed + 1, shard->closed, shard->closed_count++ * sizeof(space));
    shard->closed[0] = space;
    if (shard->lineage != NULL) { apply__lineage_push(&shard->lineage, space.name); }
    self->collect_due = HLC_ZERO;  // it may hold old records
}

void apply__spaces_clear(struct apply *self, uint64_t first, uint64_t end) {
    for (size_t i = 0; i < sizeof(kinds); i++) {
        apply__kind_clear(self, kinds[i], first, end);
    }
}

void apply__space_clear(struct apply *self, uint64_t name) {
    ASSERT_SLOW(!is_listed(self, name));
    apply__spaces_clear(self, name, name + 1);
    apply__flatten_cancel(self, name);
}

void apply__space_release(struct apply *self, uint64_t name) {
    self->has_dropped_space = true;
    if (!is_listed(self, name)) { apply__space_clear(self, name); }
}

void apply__legacy_spaces_leave(struct apply *self, struct apply_shard *shard) {
    while (shard->closed_count > 0) {
        apply__space_release(self, shard->closed[--shard->closed_count].name);
    }
    mem_free(shard->closed);
    shard->closed = NULL;
    bytes_unref(shard->lineage);
    shard->lineage = NULL;
}
