// SPDX-License-Identifier: Apache-2.0
// Removals leave no tombstone each. Nodes and keyspaces are few, so a delta names those that stay;
// shards go with their keyspace. Only the ids of erased shards are kept, because a closed log does
// not tell a node which keyspace it belonged to.
#include "controlplane/catalog/catalog_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"

#include <string.h>

// --- What has been removed ---

const struct catalog_keyspace *catalog_keyspace_shown(const struct catalog *self, uint32_t id) {
    const struct catalog_keyspace *held = catalog_keyspace_by_id(self, id);
    return held != NULL && !catalog_keyspace_is_deleted(held) ? held : NULL;
}

bool catalog_shard_is_deleted(const struct catalog *self, const struct shard_descriptor *shard) {
    const struct slice start = bytes_slice(shard->start);
    return start.size >= SHARD_KEYSPACE_PREFIX_SIZE &&
           catalog_keyspace_shown(self, shard_keyspace_of(start)) == NULL;
}

// Returns the id of the next home to be added. This node may get its data before it hears of it.
static uint32_t next_home(const struct catalog_keyspace *home) {
    return home->id - shard_home_number(home->id) + home->homes.count;
}

bool catalog_keyspace_is_erased(const struct catalog *self, uint32_t id) {
    const uint32_t serial = shard_keyspace_serial(id);
    if (self->removals.version == 0 || serial == 0 || serial >= self->next_keyspace ||
        catalog_keyspace_by_id(self, id) != NULL) {
        return false;
    }
    if (!shard_is_home(id)) { return true; }
    const struct catalog_keyspace *sibling =
        catalog_keyspace_by_id(self, catalog_siblings(self, id).keyspaces[0]);
    return sibling == NULL || !shard_is_home(sibling->id) || id < next_home(sibling);
}

// The first range continues the numbering of the earlier keyspace. The second has the homes of
// later serial numbers. The others have strict keyspaces and record keyspaces.
struct catalog_gap catalog_erased_before(const struct catalog *self, uint32_t position) {
    const struct catalog_keyspace *earlier = position > 0 ? &self->keyspaces[position - 1] : NULL;
    const uint32_t end =
        position < self->keyspace_count ? self->keyspaces[position].id : UINT32_MAX;
    const uint32_t last_serial = (uint32_t)min_u64(self->next_keyspace - 1, SHARD_HOME_SERIAL_MAX);
    struct catalog_gap gap = {
        {earlier != NULL ? earlier->id + 1 : 1, shard_home_keyspace(1, 0)},
        {self->next_keyspace, shard_home_keyspace(last_serial, 0) + SHARD_HOME_NUMBERS}};
    if (earlier != NULL && shard_is_home(earlier->id)) {
        gap.high[0] = next_home(earlier);
        gap.low[1] = earlier->id - shard_home_number(earlier->id) + SHARD_HOME_NUMBERS;
    }
    const uint32_t last_strict = (uint32_t)min_u64(self->next_keyspace - 1, SHARD_MODE_SERIAL_MAX);
    for (uint32_t i = 2; i < CATALOG_GAP_RANGES; i++) {
        const uint32_t tag = i == 2 ? SHARD_STRICT_TAG : SHARD_RECORD_TAG;
        gap.low[i] = shard_mode_keyspace(tag, 1);
        gap.high[i] = shard_mode_keyspace(tag, last_strict) + 1;
    }
    for (uint32_t i = 0; i < CATALOG_GAP_RANGES; i++) {
        gap.low[i] = (uint32_t)max_u64(gap.low[i], gap.low[0]);
        gap.high[i] = (uint32_t)max_u64(gap.low[i], min_u64(gap.high[i], end));
    }
    return gap;
}

bool catalog_key_is_erased(const struct catalog *self, struct slice key) {
    return key.size >= SHARD_KEYSPACE_PREFIX_SIZE &&
           catalog_keyspace_is_erased(self, shard_keyspace_of(key));
}

uint32_t catalog_keyspace_next(const struct catalog *self) {
    return self->next_keyspace;
}

uint64_t catalog_removal_version(const struct catalog *self) {
    return self->removals.version;
}

struct shard_id catalog_erased_shard_at(const struct catalog *self, uint32_t position) {
    return position < self->removals.count ? self->removals.shards[position] : (struct shard_id){0};
}

// An initial member that has not registered yet has no record either.
bool catalog_node_is_removed(const struct catalog *self, struct node_id id) {
    if (self->removals.version == 0 || id.v == 0 || id.v >= self->next_node) { return false; }
    const struct shard_descriptor *group = catalog_shard(self, SHARD_CATALOG);
    return catalog_node(self, id) == NULL && group != NULL && !shard_descriptor_has_node(group, id);
}

bool catalog_node_is_gone(const struct catalog *self, struct node_id id) {
    const struct catalog_node *node = catalog_node(self, id);
    return node != NULL ? node->fenced : catalog_node_is_removed(self, id);
}

uint32_t catalog_node_next(const struct catalog *self) {
    return self->next_node;
}

void catalog__removals_encode(struct codec_writer *w, const struct catalog__removals *self) {
    codec_put_varint(w, self->version);
    codec_put_varint(w, self->count);
    for (uint32_t i = 0; i < self->count; i++) {
        codec_put_varint(w, self->shards[i].v);
    }
}

void catalog__removals_decode(struct codec_reader *r, struct catalog__removals *out) {
    mem_free(out->shards);
    *out = (struct catalog__removals){.version = codec_get_varint(r)};
    const uint64_t count = codec_get_count(r, 1);
    if (out->version == 0 || count > CATALOG_ERASED_SHARDS_MAX) { codec_fail(r); }
    if (r->status != STATUS_OK) { return; }
    out->shards = mem_alloc_array(count + 1, sizeof(*out->shards));
    for (; out->count < count; out->count++) {
        out->shards[out->count].v = codec_get_varint(r);
        if (out->shards[out->count].v < CATALOG_FIRST_DATA_SHARD) { codec_fail(r); }
    }
}

static bool is_erased(const void *ctx, const struct shard_descriptor *shard) {
    return catalog_key_is_erased(ctx, bytes_slice(shard->start));
}

void catalog__take_removals(struct catalog *self, struct catalog__removals *removals) {
    mem_free(self->removals.shards);
    self->removals = *removals;
    *removals = (struct catalog__removals){.version = 0};
    uint32_t kept = 0;
    for (uint32_t i = 0; i < self->shard_count; i++) {
        if (is_erased(self, &self->shards[i])) {
            shard_descriptor_deinit(&self->shards[i]);
        } else {
            self->shards[kept++] = self->shards[i];
        }
    }
    self->shard_count = kept;
    catalog__prune_absorbed(self);
    shard_map_drop(self->map, is_erased, self);
}

// --- Nodes ---

static bool may_go(const struct catalog *self, const struct catalog_node *node) {
    return !catalog__legacy_keeps_former_nodes(self) &&
           node->state == CATALOG_NODE_DECOMMISSIONED && !catalog__holds_replicas(self, node->id);
}

void catalog__remove_former_nodes(struct catalog *self) {
    for (uint32_t i = self->node_count; i > 0; i--) {
        if (!may_go(self, &self->nodes[i - 1])) { continue; }
        catalog__drop_node(self, self->nodes[i - 1].id);
        self->removals.version = self->version + 1;
    }
}

// --- Keyspaces ---

void catalog__deletion_encode(struct codec_writer *w, const struct catalog_deletion *self) {
    codec_put_varint(w, self->version);
    codec_put_varint(w, self->kept_ms);
    codec_put_u64(w, self->since.v);
    catalog__put_text(w, self->by, sizeof(self->by));
}

void catalog__deletion_decode(struct codec_reader *r, struct catalog_deletion *out) {
    out->version = codec_get_varint(r);
    out->kept_ms = codec_get_varint(r);
    out->since.v = codec_get_u64(r);
    catalog__get_text(r, out->by, sizeof(out->by));
    if (out->version == 0) { codec_fail(r); }
}

void catalog_retire_encode(struct codec_writer *w, const struct catalog_retire *self) {
    codec_put_u8(w, CATALOG_RETIRE_KEYSPACE);
    codec_put_u8(w, (uint8_t)self->step);
    codec_put_u32(w, self->keyspace);
    catalog__deletion_encode(w, &self->deletion);
    catalog__put_text(w, self->name, sizeof(self->name));
}

void catalog__retire_decode(struct codec_reader *r, struct catalog_retire *out) {
    out->step = (enum catalog_retire_step)codec_get_u8(r);
    out->keyspace = codec_get_u32(r);
    catalog__deletion_decode(r, &out->deletion);
    catalog__get_text(r, out->name, sizeof(out->name));
    if (out->step >= CATALOG_RETIRE_STEP_COUNT) { codec_fail(r); }
}

static bool is_taken(const struct catalog *catalog, const struct catalog_retire *self) {
    const struct catalog_keyspace *held = catalog_keyspace_by_id(catalog, self->keyspace);
    if (held == NULL) {
        return self->step == CATALOG_RETIRE_ERASE &&
               catalog_keyspace_is_erased(catalog, self->keyspace);
    }
    if (!catalog_keyspace_is_deleted(held)) {
        return self->step == CATALOG_RETIRE_RESTORE &&
               slice_equal(catalog_base_name(held), slice_from_string(self->name));
    }
    return self->step == CATALOG_RETIRE_DELETE ||
           (self->step == CATALOG_RETIRE_AGE && self->deletion.kept_ms <= held->deletion.kept_ms);
}

static enum status check_new_name(const struct catalog *catalog, const struct catalog_retire *self,
                                  struct err *err) {
    if (catalog_keyspace_or_home(catalog, slice_from_string(self->name)) == NULL) {
        return catalog__check_base_name(catalog, self->keyspace, self->name, err);
    }
    return err_set(err, STATUS_ALREADY_EXISTS,
                   "keyspace \"%s\" already exists; restore under another name", self->name);
}

static bool deletes_under_name(const struct catalog_retire *self) {
    return self->step == CATALOG_RETIRE_DELETE && self->name[0] != '\0';
}

enum status catalog_retire_check(const struct catalog *catalog, const struct catalog_retire *self,
                                 struct err *err) {
    if (is_taken(catalog, self)) { return STATUS_OK; }
    const struct catalog_keyspace *held = catalog_keyspace_by_id(catalog, self->keyspace);
    if (held == NULL) { return err_set(err, STATUS_NOT_FOUND, "no such keyspace"); }
    const uint64_t version =
        self->step == CATALOG_RETIRE_DELETE ? held->version : held->deletion.version;
    if (version != self->deletion.version) {
        return err_set(err, STATUS_FAILED_PRECONDITION, "keyspace %s was modified concurrently",
                       held->name);
    }
    if (self->step == CATALOG_RETIRE_RESTORE && catalog_home_is_removed(held)) {
        return err_set(err, STATUS_FAILED_PRECONDITION, "home %s was removed", held->name);
    }
    if (deletes_under_name(self)) {
        return catalog__check_base_name(catalog, self->keyspace, self->name, err);
    }
    return self->step == CATALOG_RETIRE_RESTORE ? check_new_name(catalog, self, err) : STATUS_OK;
}

void catalog__erase(struct catalog *self, uint32_t keyspace) {
    struct catalog__removals removals = self->removals;
    self->removals.shards = NULL;
    self->removals.version = removals.version = self->version;
    catalog__drop_keyspace(self, keyspace);
    const uint32_t count = catalog__descriptor_count(self);
    removals.shards =
        mem_realloc(removals.shards, (removals.count + count) * sizeof(*removals.shards));
    for (uint32_t i = 0; i < count; i++) {
        const struct shard_descriptor *shard = catalog__descriptor_at(self, i);
        if (is_erased(self, shard)) { removals.shards[removals.count++] = shard->id; }
    }
    if (removals.count > CATALOG_ERASED_SHARDS_MAX) {
        memmove(removals.shards, removals.shards + removals.count - CATALOG_ERASED_SHARDS_MAX,
                CATALOG_ERASED_SHARDS_MAX * sizeof(*removals.shards));
        removals.count = CATALOG_ERASED_SHARDS_MAX;
    }
    ASSERT(catalog_keyspace_by_id(self, keyspace) == NULL);
    catalog__take_removals(self, &removals);
}

static void erase(struct catalog *self, uint32_t keyspace) {
    ASSERT(catalog_keyspace_shown(self, keyspace) == NULL);
    const bool is_removed_home = catalog_home_is_removed(catalog_keyspace_by_id(self, keyspace));
    catalog__erase(self, keyspace);
    if (is_removed_home) { return; }
    for (const struct catalog_keyspace *it; (it = catalog__next_home(self, keyspace, NULL));) {
        catalog__erase(self, it->id);
    }
    catalog__move_grants(self, shard_keyspace_serial(keyspace), 0);
}

enum status catalog__apply_retire(struct catalog *self, const struct catalog_retire *command,
                                  struct err *err) {
    const enum status st = catalog_retire_check(self, command, err);
    if (st != STATUS_OK || is_taken(self, command)) { return st; }
    self->version++;
    shard_map_note_version(self->map, self->version);
    if (command->step == CATALOG_RETIRE_ERASE) {
        erase(self, command->keyspace);
        return STATUS_OK;
    }
    struct catalog_keyspace keyspace = *catalog_keyspace_by_id(self, command->keyspace);
    keyspace.version = self->version;
    if (command->step == CATALOG_RETIRE_DELETE) {
        ASSERT(!catalog_keyspace_is_deleted(&keyspace));
        keyspace.deletion = command->deletion;
        keyspace.deletion.version = self->version;
        keyspace.deletion.kept_ms = 0;
        if (deletes_under_name(command)) {
            memcpy(keyspace.name, command->name, sizeof(keyspace.name));
        }
    } else if (command->step == CATALOG_RETIRE_AGE) {
        keyspace.deletion.kept_ms = command->deletion.kept_ms;
    } else {
        keyspace.deletion = (struct catalog_deletion){.version = 0};
        memcpy(keyspace.name, command->name, sizeof(keyspace.name));
    }
    return catalog__put_shared(self, &keyspace);
}
