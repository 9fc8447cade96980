// SPDX-License-Identifier: Apache-2.0
// Finds homes. An active-active keyspace has no record of its own: its homes are adjacent both by
// id and by name, and each lists the regions of all home numbers.
#include "controlplane/catalog/catalog_homes.h"

#include "controlplane/catalog/catalog_internal.h"
#include "dataplane/base/assert.h"

#include <stdio.h>
#include <string.h>

const struct catalog_keyspace *catalog__next_home(const struct catalog *self, uint32_t keyspace,
                                                  const struct catalog_keyspace *before) {
    const uint32_t serial = shard_keyspace_serial(keyspace);
    const uint32_t at = catalog__keyspace_position(
        self, before != NULL ? before->id + 1 : shard_home_keyspace(serial, 0));
    return at < self->keyspace_count && shard_is_home(self->keyspaces[at].id) &&
                   shard_keyspace_serial(self->keyspaces[at].id) == serial
               ? &self->keyspaces[at]
               : NULL;
}

struct shard_homes catalog_siblings(const struct catalog *self, uint32_t keyspace) {
    if (!shard_is_home(keyspace) && catalog_keyspace_by_id(self, keyspace) != NULL) {
        return (struct shard_homes){1, .keyspaces = {keyspace}};
    }
    for (uint32_t tag = SHARD_STRICT_TAG;
         tag <= SHARD_RECORD_TAG && keyspace <= SHARD_MODE_SERIAL_MAX; tag++) {
        const uint32_t id = shard_mode_keyspace(tag, keyspace);
        if (catalog_keyspace_by_id(self, id) != NULL) {
            return (struct shard_homes){1, .keyspaces = {id}};
        }
    }
    struct shard_homes homes = {0};
    for (const struct catalog_keyspace *it = NULL;
         homes.count < SHARD_HOMES_MAX && (it = catalog__next_home(self, keyspace, it)) != NULL;) {
        if (!catalog_home_is_removed(it)) { homes.keyspaces[homes.count++] = it->id; }
    }
    return homes;
}

static void find_stock_owners(const struct catalog_home_history *history,
                              struct shard_homes *homes) {
    uint32_t passed_on = 0;
    for (uint32_t number = 0; number < history->count; number++) {
        passed_on |= history->inherited[number];
    }
    memcpy(homes->inherited, history->inherited, sizeof(homes->inherited));
    homes->frozen = (uint16_t)((1U << history->count) - 1);
    for (uint32_t i = 0; i < homes->count; i++) {
        const uint32_t number = shard_home_number(homes->keyspaces[i]);
        homes->inherited[number] |= (uint16_t)(passed_on & 1U << number);
        homes->frozen &= (uint16_t) ~(homes->inherited[number] ^ 1U << number);
    }
}

struct shard_homes catalog_homes(const struct catalog *self, uint32_t keyspace) {
    const struct catalog_keyspace *home =
        shard_is_home(keyspace) ? catalog_keyspace_shown(self, keyspace) : NULL;
    if (home == NULL) { return (struct shard_homes){0}; }
    struct shard_homes homes = {1, .keyspaces = {keyspace}};
    if (!home->homes.detached) { homes = catalog_siblings(self, keyspace); }
    find_stock_owners(&home->homes, &homes);
    return homes;
}

uint16_t catalog_frozen_homes(const struct catalog *self, uint32_t keyspace) {
    struct shard_homes homes = catalog_siblings(self, keyspace);
    if (homes.count > 0) {
        find_stock_owners(&catalog_keyspace_by_id(self, homes.keyspaces[0])->homes, &homes);
    }
    return homes.frozen;
}

void catalog_home_regions(const struct catalog *self, uint32_t keyspace,
                          char out[CATALOG_REGIONS_SIZE]) {
    const struct shard_homes homes = catalog_siblings(self, keyspace);
    size_t size = 0;
    out[0] = '\0';
    for (uint32_t i = 0; i < homes.count; i++) {
        const char *region = catalog_region_of(catalog_keyspace_by_id(self, homes.keyspaces[i]));
        size += (size_t)snprintf(out + size, CATALOG_REGIONS_SIZE - size, "%s%s", i > 0 ? "," : "",
                                 region);
        ASSERT(size < CATALOG_REGIONS_SIZE);  // SET_HOMES has checked it
    }
}

struct shard_homes catalog_homes_named(const struct catalog *self, struct slice name) {
    char prefix[CATALOG_NAME_SIZE_MAX];
    if (name.size == 0 || name.size >= sizeof(prefix)) { return (struct shard_homes){0}; }
    memcpy(prefix, name.data, name.size);
    prefix[name.size] = '@';
    const uint32_t at = catalog__name_position(self, slice_make(prefix, name.size + 1));
    if (at == self->name_count) { return (struct shard_homes){0}; }
    const struct catalog_keyspace *found = &self->keyspaces[self->by_name[at]];
    return slice_equal(catalog_base_name(found), name) ? catalog_siblings(self, found->id)
                                                       : (struct shard_homes){0};
}

const char *catalog_home_region(const struct catalog *self, uint32_t keyspace, uint32_t number) {
    const struct catalog_keyspace *home =
        catalog_keyspace_by_id(self, catalog_siblings(self, keyspace).keyspaces[0]);
    return home != NULL && number < home->homes.count ? home->homes.regions[number] : "";
}

struct slice catalog_base_name(const struct catalog_keyspace *keyspace) {
    return slice_make(keyspace->name, strcspn(keyspace->name, "@"));
}

const struct catalog_keyspace *catalog_keyspace_or_home(const struct catalog *self,
                                                        struct slice name) {
    const struct catalog_keyspace *named = catalog_keyspace_by_name(self, name);
    return named != NULL
               ? named
               : catalog_keyspace_by_id(self, catalog_homes_named(self, name).keyspaces[0]);
}

uint64_t catalog_siblings_version(const struct catalog *self, uint32_t keyspace) {
    const struct catalog_keyspace *first =
        catalog_keyspace_by_id(self, catalog_siblings(self, keyspace).keyspaces[0]);
    return first != NULL ? first->version : 0;
}
