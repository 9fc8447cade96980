// SPDX-License-Identifier: Apache-2.0
// The start keys are enough: each shard ends where another one, or its tombstone, starts.
#include "controlplane/catalog/catalog_boundaries.h"

#include "controlplane/catalog/catalog_internal.h"
#include "dataplane/shard/shard_text.h"
#include "txn/command/command_meta.h"

// The shards that a keyspace was created with. They have consecutive IDs in the order of their
// keys, and their tombstones stay until it is erased.
struct founders {
    uint64_t first_id;
    uint32_t count;
};

static bool is_in(const struct shard_descriptor *shard, uint32_t keyspace) {
    const struct slice start = bytes_slice(shard->start);
    return start.size >= SHARD_KEYSPACE_PREFIX_SIZE && shard_keyspace_of(start) == keyspace;
}

static struct founders find_founders(const struct catalog *self, uint32_t keyspace) {
    struct founders founders = {.first_id = UINT64_MAX};
    for (uint32_t i = 0; i < catalog__descriptor_count(self); i++) {
        const struct shard_descriptor *shard = catalog__descriptor_at(self, i);
        if (!is_in(shard, keyspace) || shard->split_off) { continue; }
        founders.count++;
        if (shard->id.v < founders.first_id) { founders.first_id = shard->id.v; }
    }
    return founders;
}

static bool has_default_start(const struct shard_descriptor *shard, struct founders founders) {
    const uint64_t position = shard->id.v - founders.first_id;
    if (shard->split_off || position == 0 || position >= founders.count) { return false; }
    uint8_t text[SHARD_TEXT_SPLIT_SIZE];
    return slice_equal(shard_user_key(bytes_slice(shard->start)),
                       shard_text_split((uint32_t)position - 1, founders.count, text));
}

void catalog_each_boundary(const struct catalog *self, uint32_t keyspace, catalog_boundary_fn visit,
                           void *ctx) {
    const struct founders founders = find_founders(self, keyspace);
    for (uint32_t i = 0; i < catalog__descriptor_count(self); i++) {
        const struct shard_descriptor *shard = catalog__descriptor_at(self, i);
        const struct slice start = bytes_slice(shard->start);
        if (is_in(shard, keyspace) && start.size > SHARD_KEYSPACE_PREFIX_SIZE &&
            !command_key_is_reserved(start) && !has_default_start(shard, founders)) {
            visit(ctx, shard_user_key(start));
        }
    }
}
