// SPDX-License-Identifier: Apache-2.0
// Finds homes. An active-active keyspace has no record of its own: its homes are adjacent both by
// id and by name, and each lists the regions of all home numbers.
#include "controlplane/catalog/catalog_homes.h"

#include "controlplane/catalog/catalog_internal.h"

#include <string.h>

struct shard_homes catalog_siblings(const struct catalog *self, uint32_t keyspace) {
    const uint32_t serial = shard_keyspace_serial(keyspace);
    if (!shard_is_home(keyspace) && catalog_keyspace_by_id(self, keyspace) != NULL) {
        return (struct shard_homes){1, .keyspaces = {keyspace}};
    }
    struct shard_homes homes = {0};
    for (uint32_t at = catalog__keyspace_position(self, shard_home_keyspace(serial, 0));
         at < self->keyspace_count && homes.count < SHARD_HOMES_MAX &&
         shard_keyspace_serial(self->keyspaces[at].id) == serial;
         at++) {
        homes.keyspaces[homes.count++] = self->keyspaces[at].id;
    }
    return homes;
}

struct shard_homes catalog_homes(const struct catalog *self, uint32_t keyspace) {
    const struct catalog_keyspace *home =
        shard_is_home(keyspace) ? catalog_keyspace_shown(self, keyspace) : NULL;
    if (home == NULL) { return (struct shard_homes){0}; }
    struct shard_homes homes = {1, .keyspaces = {keyspace}};
    if (!home->homes.detached) { homes = catalog_siblings(self, keyspace); }
    memcpy(homes.inherited, home->homes.inherited, sizeof(homes.inherited));
    return homes;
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
