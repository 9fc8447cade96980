// SPDX-License-Identifier: Apache-2.0
// How the commands for ordinary keyspaces treat homes: what they copy to all siblings, and what
// they refuse.
#include "controlplane/catalog/catalog_internal.h"
#include "dataplane/base/assert.h"

#include <stdio.h>
#include <string.h>

enum { GENERATION_SIZE = 12 };

// --- Shared fields

// Returns "", or "~2" for the second home of a region, and so on. A full name is never reused: the
// transaction ids and watch positions that clients stored with it would be wrong in the new home.
static const char *generation_of(const struct catalog_home_history *history, uint32_t number,
                                 struct slice region, char out[GENERATION_SIZE]) {
    uint32_t generation = 1;
    for (uint32_t i = 0; i < number; i++) {
        generation += slice_equal(slice_from_string(history->regions[i]), region);
    }
    (void)snprintf(out, GENERATION_SIZE, "~%u", generation);
    return generation > 1 ? out : "";
}

void catalog__name_home(struct catalog_keyspace *home, struct slice base) {
    char name[sizeof(home->name)] = "";
    char text[GENERATION_SIZE];
    const char *generation = generation_of(&home->homes, shard_home_number(home->id),
                                           slice_from_string(catalog_region_of(home)), text);
    const int size = snprintf(name, sizeof(name), "%.*s@%s%s", (int)base.size,
                              (const char *)base.data, catalog_region_of(home), generation);
    ASSERT(size <= CATALOG_KEYSPACE_NAME_SIZE_MAX);
    memcpy(home->name, name, sizeof(name));
}

enum status catalog__put_shared(struct catalog *self, const struct catalog_keyspace *keyspace) {
    if (!shard_is_home(keyspace->id) || catalog_home_is_removed(keyspace)) {
        return catalog__put_keyspace(self, keyspace);
    }
    for (const struct catalog_keyspace *held = NULL;
         (held = catalog__next_home(self, keyspace->id, held)) != NULL;) {
        struct catalog_keyspace home = *keyspace;
        if (held->id != keyspace->id) {
            home.id = held->id;
            home.replicas = held->replicas;
            home.policy = held->policy;
            home.home_state = held->home_state;
        }
        if (catalog_home_is_removed(held)) {
            home.deletion = held->deletion;
            home.homes.detached |= held->homes.detached;  // it may have been recovered alone
        }
        catalog__name_home(&home, catalog_base_name(keyspace));
        const enum status st = catalog__put_keyspace(self, &home);
        ASSERT(st == STATUS_OK);  // the name was checked
    }
    return STATUS_OK;
}

// --- Names

static bool is_name_character(uint8_t c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_' ||
           c == '-' || c == '.';
}

// A home's name appears in URLs and metric labels, and must fit the buffers of released clients.
enum status catalog__check_home_name(struct slice base, struct slice region,
                                     const struct catalog_home_history *history, uint32_t number,
                                     struct err *err) {
    for (size_t i = 0; i < region.size; i++) {
        if (is_name_character(region.data[i])) { continue; }
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "homes: a region name may contain only letters, digits, '.', '_' and '-', "
                       "got %.*s",
                       (int)region.size, (const char *)region.data);
    }
    char text[GENERATION_SIZE];
    const char *generation = generation_of(history, number, region, text);
    if (base.size + 1 + region.size + strlen(generation) <= CATALOG_KEYSPACE_NAME_SIZE_MAX) {
        return STATUS_OK;
    }
    return err_set(
        err, STATUS_INVALID_ARGUMENT,
        "name: longer than %d bytes with the suffix @%.*s%s; use a shorter keyspace name",
        CATALOG_KEYSPACE_NAME_SIZE_MAX, (int)region.size, (const char *)region.data, generation);
}

enum status catalog__check_base_name(const struct catalog *self, uint32_t keyspace,
                                     const char *name, struct err *err) {
    enum status st = catalog__check_name(slice_from_string(name), err);
    for (const struct catalog_keyspace *home = NULL;
         st == STATUS_OK && (home = catalog__next_home(self, keyspace, home)) != NULL;) {
        st = catalog__check_home_name(slice_from_string(name),
                                      slice_from_string(catalog_region_of(home)), &home->homes,
                                      shard_home_number(home->id), err);
    }
    return st;
}

// --- Settings

enum status catalog__check_home_settings(const char *region, const struct catalog_policy *policy,
                                         uint64_t ttl_ms, struct err *err) {
    if (ttl_ms != 0) {
        return err_set(
            err, STATUS_INVALID_ARGUMENT,
            "ttl: keys of an active-active keyspace cannot expire, because concurrent "
            "values would share one expiry time; delete them, or use an ordinary keyspace");
    }
    if (region != NULL && strcmp(policy->allowed, region) == 0 && policy->leaders[0] == '\0' &&
        policy->readers[0] == '\0' && policy->survive != CATALOG_SURVIVE_REGION) {
        return STATUS_OK;
    }
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "a home stays in its own region, so --regions, --leaders, --read-regions and "
                   "--survive region do not apply; choose the regions with --homes");
}

static const struct catalog_keyspace *home_of(const struct catalog *self,
                                              const struct shard_descriptor *shard) {
    if (shard == NULL || !shard_key_is_in_home(bytes_slice(shard->start))) { return NULL; }
    return catalog_keyspace_by_key(self, bytes_slice(shard->start));
}

enum status catalog__check_home_target(const struct catalog *self,
                                       const struct shard_descriptor *shard,
                                       const struct catalog_node *node, struct err *err) {
    const struct catalog_keyspace *home = home_of(self, shard);
    if (home == NULL || strcmp(node->region, catalog_region_of(home)) == 0 ||
        shard_descriptor_has_node(shard, node->id)) {
        return STATUS_OK;
    }
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "targets: node %u is outside the region of home %s; to use another region, add "
                   "a home with `keyspace alter --homes`",
                   node->id.v, home->name);
}

// --- Unsafe recovery

enum status catalog_home_recovery_check(const struct catalog *self,
                                        const struct shard_descriptor *shard, struct err *err) {
    const struct catalog_keyspace *home = home_of(self, shard);
    if (home != NULL && catalog_home_is_removed(home)) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "cannot recover home %s: it was removed; run `keyspace restore` first",
                       home->name);
    }
    if (home == NULL || home->homes.detached || catalog_siblings(self, home->id).count == 1) {
        return STATUS_OK;
    }
    return err_set(
        err, STATUS_FAILED_PRECONDITION,
        "cannot recover home %s: the other homes would delete what it has lost; remove it (or "
        "the others, if they lack its data) with `keyspace alter --homes LIST --force`",
        home->name);
}

void catalog__detach_homes(struct catalog *self, uint32_t keyspace) {
    if (!shard_is_home(keyspace)) { return; }
    struct catalog_keyspace home = *catalog_keyspace_by_id(self, keyspace);
    home.homes.detached = true;
    home.version = self->version;
    const enum status st = catalog__put_shared(self, &home);
    ASSERT(st == STATUS_OK);
}
