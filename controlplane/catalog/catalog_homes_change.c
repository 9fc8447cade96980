// SPDX-License-Identifier: Apache-2.0
// Creates, adds and removes homes. Every new home is checked before the first one is created, so a
// command changes all of them or none.
#include "controlplane/catalog/catalog_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"

#include <assert.h>
#include <string.h>

static_assert(SHARD_HOMES_MAX == (int)CATALOG_REGIONS_MAX, "a list of regions limits the homes");

struct addition {
    struct catalog_create_keyspace layout;  // of each new home; `homes` includes the existing ones
    struct catalog_keyspace model;          // has the shared fields
    struct shard_homes existing;
    uint32_t first_number;  // the new homes have the numbers from here to model.homes.count
};

static bool has_home_in(const struct addition *self, struct slice region) {
    for (uint32_t i = 0; i < self->existing.count; i++) {
        const uint32_t number = shard_home_number(self->existing.keyspaces[i]);
        if (slice_equal(slice_from_string(self->model.homes.regions[number]), region)) {
            return true;
        }
    }
    return false;
}

static enum status assign_numbers(struct addition *self, struct err *err) {
    struct catalog_home_history *history = &self->model.homes;
    self->first_number = history->count;
    for (const char *rest = self->layout.homes; rest != NULL;) {
        const struct slice region = catalog__next_region(&rest);
        if (has_home_in(self, region)) { continue; }
        const enum status st = catalog__check_home_name(catalog_base_name(&self->model), region,
                                                        history, history->count, err);
        if (st != STATUS_OK) { return st; }
        if (history->detached) {
            return err_set(err, STATUS_FAILED_PRECONDITION,
                           "cannot add a home: an unsafe recovery may have lost commits, so the "
                           "homes could diverge; copy the data to a new keyspace of the same name "
                           "with `backup restore --from live --at now --replace --homes`");
        }
        if (history->count == SHARD_HOME_NUMBERS) {
            return err_set(err, STATUS_RESOURCE_EXHAUSTED,
                           "homes: a keyspace can have at most %d over its lifetime; copy the data "
                           "to a new one with `backup restore --from live --at now --replace`",
                           SHARD_HOME_NUMBERS);
        }
        memcpy(history->regions[history->count++], region.data, region.size);
    }
    return STATUS_OK;
}

// Points the layout and the model at one new home.
static enum status select_home(const struct catalog *catalog, struct addition *self,
                               uint32_t number, struct err *err) {
    struct catalog_keyspace *home = &self->model;
    memcpy(self->layout.policy.allowed, home->homes.regions[number], sizeof(*home->homes.regions));
    home->id = shard_home_keyspace(shard_keyspace_serial(home->id), number);
    catalog__name_home(home, catalog_base_name(home));
    if (catalog__decide_replicas(catalog, &self->layout, &home->replicas, err) != STATUS_OK) {
        return err_set(
            err, STATUS_FAILED_PRECONDITION,
            "homes: region %s has too few nodes, as a home needs %u; see `lightcone node "
            "list`",
            home->homes.regions[number], home->replicas);
    }
    home->policy = self->layout.policy;
    home->policy.voters = home->replicas;
    // A shard without a quorum cannot be repaired, whereas a small one grows to its policy.
    const uint32_t fit = catalog__fit_node_count(catalog, &self->layout);
    if (!catalog__legacy_creates_without_quorum(catalog) && self->layout.replicas == 0 && fit > 0 &&
        2 * fit < home->replicas) {
        home->replicas = 2 * fit - 1;
    }
    return STATUS_OK;
}

static enum status plan(const struct catalog *catalog, struct addition *self, struct err *err) {
    enum status st = assign_numbers(self, err);
    const uint32_t end = self->model.homes.count;
    for (uint32_t number = self->first_number; number < end && st == STATUS_OK; number++) {
        st = select_home(catalog, self, number, err);
    }
    if (st != STATUS_OK) { return st; }
    const uint32_t added = end - self->first_number;
    st = catalog__check_topic_room(catalog, added * catalog__topic_count(&self->model), err);
    return st != STATUS_OK ? st : catalog__check_room(catalog, &self->layout, added, err);
}

static void add_homes(struct catalog *catalog, struct addition *self) {
    for (uint32_t number = self->first_number; number < self->model.homes.count; number++) {
        struct err err;
        enum status st = select_home(catalog, self, number, &err);
        ASSERT(st == STATUS_OK);
        self->model.version = self->model.policy.version = catalog->version;
        st = catalog__put_keyspace(catalog, &self->model);
        ASSERT(st == STATUS_OK);
        catalog__create_shards(catalog, &self->layout, &self->model);
    }
}

enum status catalog__create_homes(struct catalog *self,
                                  const struct catalog_create_keyspace *command, uint64_t *out_id,
                                  struct err *err) {
    if (self->next_keyspace > SHARD_HOME_SERIAL_MAX) {
        return err_set(err, STATUS_RESOURCE_EXHAUSTED,
                       "the cluster has run out of ids for active-active keyspaces");
    }
    const uint32_t first = shard_home_keyspace(self->next_keyspace, 0);
    struct addition addition = {*command, .model = {first, .retention_ms = CATALOG_RETENTION_MS}};
    addition.model.options = command->options;
    memcpy(addition.model.name, command->name, sizeof(command->name));
    const enum status st = plan(self, &addition, err);
    if (st != STATUS_OK) { return st; }
    self->next_keyspace++;
    self->version++;
    add_homes(self, &addition);
    *out_id = first;
    return STATUS_OK;
}

// --- SET_HOMES

void catalog_set_homes_encode(struct codec_writer *w, const struct catalog_set_homes *self) {
    codec_put_u8(w, CATALOG_SET_HOMES);
    codec_put_u32(w, self->keyspace);
    codec_put_varint(w, self->version);
    catalog__put_text(w, self->regions, sizeof(self->regions));
    catalog__put_nodes(w, self->unfit, self->unfit_count);
    for (uint32_t i = 0; i < SHARD_HOME_NUMBERS; i++) {
        codec_put_u32(w, self->heirs[i]);
    }
    if ((self->restored | self->opened | self->frozen_heir) == 0 && self->since.v == 0 &&
        !self->removes_only_copy) {
        return;
    }
    codec_put_u32(w, self->restored);
    codec_put_u32(w, self->opened);
    codec_put_u32(w, self->frozen_heir);
    codec_put_u8(w, self->removes_only_copy);
    codec_put_u64(w, self->since.v);
    catalog__put_text(w, self->by, sizeof(self->by));
}

void catalog__set_homes_decode(struct codec_reader *r, struct catalog_set_homes *out) {
    *out = (struct catalog_set_homes){.keyspace = codec_get_u32(r)};
    out->version = codec_get_varint(r);
    catalog__get_text(r, out->regions, sizeof(out->regions));
    out->unfit_count = catalog__get_nodes(r, out->unfit);
    for (uint32_t i = 0; i < SHARD_HOME_NUMBERS; i++) {
        out->heirs[i] = codec_get_u32(r);
    }
    if (r->status != STATUS_OK || codec_remaining(r) == 0) { return; }
    out->restored = codec_get_u32(r);
    out->opened = codec_get_u32(r);
    out->frozen_heir = codec_get_u32(r);
    out->removes_only_copy = codec_get_u8(r) != 0;
    out->since.v = codec_get_u64(r);
    catalog__get_text(r, out->by, sizeof(out->by));
}

static struct shard_homes filter(const struct catalog *catalog,
                                 const struct catalog_set_homes *command, bool listed) {
    const struct shard_homes all = catalog_siblings(catalog, command->keyspace);
    struct shard_homes homes = {0};
    for (uint32_t i = 0; i < all.count; i++) {
        const struct catalog_keyspace *home = catalog_keyspace_by_id(catalog, all.keyspaces[i]);
        const uint32_t place =
            catalog_region_place(command->regions, slice_from_string(home->policy.allowed));
        if ((place < CATALOG_REGIONS_MAX) == listed) { homes.keyspaces[homes.count++] = home->id; }
    }
    return homes;
}

struct shard_homes catalog_set_homes_removed(const struct catalog *catalog,
                                             const struct catalog_set_homes *self) {
    return filter(catalog, self, false);
}

// Copies only the initial boundaries, because those of a new home never merge automatically.
static void copy_splits(const struct catalog *catalog, struct addition *self,
                        struct slice *splits) {
    struct catalog_create_keyspace *layout = &self->layout;
    layout->splits = splits;
    layout->shard_count = 1;
    for (uint32_t i = 0; i < catalog->shard_count; i++) {
        const struct slice start = bytes_slice(catalog->shards[i].start);
        if (catalog->shards[i].split_off || start.size <= SHARD_KEYSPACE_PREFIX_SIZE ||
            shard_keyspace_of(start) != self->model.id) {
            continue;
        }
        splits[layout->split_count++] = slice_make(start.data + SHARD_KEYSPACE_PREFIX_SIZE,
                                                   start.size - SHARD_KEYSPACE_PREFIX_SIZE);
    }
}

static enum status check_list(const struct catalog *catalog,
                              const struct catalog_set_homes *command, struct err *err) {
    const enum status st = catalog__check_regions("homes", command->regions, "", err);
    if (st != STATUS_OK) { return st; }
    const struct catalog_keyspace *first =
        catalog_keyspace_shown(catalog, catalog_siblings(catalog, command->keyspace).keyspaces[0]);
    if (first == NULL) { return err_set(err, STATUS_NOT_FOUND, "no such keyspace"); }
    if (!shard_is_home(first->id)) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "keyspace %s is not active-active and cannot be converted; create a new one "
                       "with --everywhere",
                       first->name);
    }
    if (filter(catalog, command, true).count > 0) { return STATUS_OK; }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "cannot remove the last home that has the data; add the new homes first, or "
                   "delete the keyspace");
}

// `splits` has room for one key per shard.
static enum status plan_change(const struct catalog *catalog,
                               const struct catalog_set_homes *command, struct addition *out,
                               struct slice *splits, struct err *err) {
    enum status st = check_list(catalog, command, err);
    if (st != STATUS_OK) { return st; }
    out->existing = filter(catalog, command, true);
    out->model = *catalog_keyspace_by_id(catalog, out->existing.keyspaces[0]);
    const struct catalog_policy *policy = &out->model.policy;
    out->layout = (struct catalog_create_keyspace){
        .policy = {.voters = (uint32_t)max_u64(policy->voters, CATALOG_REPLICAS_DEFAULT_MAX),
                   .survive = policy->survive,
                   .max_read_age_ms = policy->max_read_age_ms},
        .unfit_count = command->unfit_count};
    memcpy(out->layout.unfit, command->unfit, sizeof(command->unfit));
    memcpy(out->layout.homes, command->regions, sizeof(command->regions));
    copy_splits(catalog, out, splits);
    st = plan(catalog, out, err);
    if (st == STATUS_OK) { st = catalog__check_home_states(catalog, command, &out->existing, err); }
    const bool changes = out->model.homes.count > out->first_number ||
                         filter(catalog, command, false).count > 0 ||
                         catalog__changes_home_states(catalog, command);
    if (st == STATUS_OK && changes && out->model.version != command->version) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "the keyspace was modified concurrently; try again");
    }
    return st;
}

enum status catalog_set_homes_check(const struct catalog *catalog,
                                    const struct catalog_set_homes *self, struct err *err) {
    struct addition addition;
    struct slice *splits = mem_alloc_array(catalog->shard_count + 1, sizeof(*splits));
    const enum status st = plan_change(catalog, self, &addition, splits, err);
    mem_free(splits);
    return st;
}

// An unchanged list still gets a new version. That cancels a removal, and unseals its homes.
enum status catalog__apply_set_homes(struct catalog *self, const struct catalog_set_homes *command,
                                     struct err *err) {
    struct addition addition = {0};
    struct slice *splits = mem_alloc_array(self->shard_count + 1, sizeof(*splits));
    enum status st = plan_change(self, command, &addition, splits, err);
    if (st == STATUS_OK && addition.model.version == command->version) {
        const struct shard_homes removed = catalog_set_homes_removed(self, command);
        addition.model.version = ++self->version;
        shard_map_note_version(self->map, self->version);
        for (uint32_t i = 0; i < removed.count; i++) {
            catalog__remove_home(self, command, removed.keyspaces[i], &addition.model.homes);
        }
        if (addition.model.homes.count > addition.first_number &&
            !catalog__legacy_lacks_home_states(self)) {
            addition.model.home_state = CATALOG_HOME_INITIALIZING;
        }
        add_homes(self, &addition);
        st = catalog__put_shared(self, &addition.model);
        catalog__change_home_states(self, command, &addition.existing);
    }
    mem_free(splits);
    return st;
}
