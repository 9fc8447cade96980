// SPDX-License-Identifier: Apache-2.0
// The states of a home, and the owner of its stock rights.
//
//   added -> INITIALIZING -> OPEN -> erased, after it was drained
//                 ^           |
//             restored      forced
//                 |           v
//                 +-- REMOVED, ONLY_COPY -> erased, like a deleted keyspace
#include "controlplane/catalog/catalog_internal.h"
#include "dataplane/base/assert.h"

#include <string.h>

static bool has_home(const struct shard_homes *homes, uint32_t id) {
    for (uint32_t i = 0; i < homes->count; i++) {
        if (homes->keyspaces[i] == id) { return true; }
    }
    return false;
}

static const struct catalog_keyspace *home_named(const struct catalog *self,
                                                 const struct catalog_set_homes *command,
                                                 uint32_t id) {
    return shard_keyspace_serial(id) == shard_keyspace_serial(command->keyspace)
               ? catalog_keyspace_by_id(self, id)
               : NULL;
}

static bool has_heir(const struct catalog_home_history *history, uint32_t number) {
    uint32_t passed_on = 0;
    for (uint32_t i = 0; i < history->count; i++) {
        passed_on |= history->inherited[i];
    }
    return (passed_on >> number & 1) != 0;
}

// --- Checks

static enum status check_restore(const struct catalog *self,
                                 const struct catalog_set_homes *command, struct err *err) {
    const struct catalog_keyspace *home = home_named(self, command, command->restored);
    if (home == NULL) { return err_set(err, STATUS_NOT_FOUND, "the home has been erased"); }
    if (!catalog_home_is_removed(home)) { return STATUS_OK; }  // a retry
    const char *region = catalog_region_of(home);
    if (catalog_region_place(command->regions, slice_from_string(region)) < CATALOG_REGIONS_MAX) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "cannot restore %s: region %s has a newer home; remove that one first with "
                       "`keyspace alter --homes`",
                       home->name, region);
    }
    const uint32_t sibling = catalog_siblings(self, home->id).keyspaces[0];
    if (home->homes.detached && catalog_homes(self, sibling).count > 1) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "cannot restore %s: after its unsafe recovery, that would end replication "
                       "between the other homes; remove all but one of them first",
                       home->name);
    }
    uint32_t count = 1;
    for (const char *rest = command->regions; rest != NULL; count++) {
        (void)catalog__next_region(&rest);
    }
    if (count > SHARD_HOMES_MAX ||
        strlen(command->regions) + 1 + strlen(region) >= CATALOG_REGIONS_SIZE) {
        return err_set(err, STATUS_RESOURCE_EXHAUSTED,
                       "cannot restore %s: the list of homes is full; remove another one first",
                       home->name);
    }
    return STATUS_OK;
}

// A home that has lost its own rights can inherit only if they are among the frozen ones.
static enum status check_heir(const struct catalog *self, const struct catalog_set_homes *command,
                              const struct shard_homes *remaining, struct err *err) {
    const uint32_t id = command->frozen_heir;
    if (!has_home(remaining, id)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "heir: must be a home that remains");
    }
    const struct catalog_keyspace *heir = catalog_keyspace_by_id(self, id);
    const uint32_t number = shard_home_number(id);
    if (!has_heir(&heir->homes, number) ||
        (catalog_frozen_after(self, command) >> number & 1) != 0) {
        return STATUS_OK;
    }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "heir: %s was restored after its own stock had gone to an heir; choose another",
                   heir->name);
}

enum status catalog__check_home_states(const struct catalog *self,
                                       const struct catalog_set_homes *command,
                                       const struct shard_homes *remaining, struct err *err) {
    enum status st = command->restored != 0 ? check_restore(self, command, err) : STATUS_OK;
    if (st == STATUS_OK && command->frozen_heir != 0) {
        st = check_heir(self, command, remaining, err);
    }
    return st;
}

bool catalog__changes_home_states(const struct catalog *self,
                                  const struct catalog_set_homes *command) {
    const struct catalog_keyspace *restored = home_named(self, command, command->restored);
    const struct catalog_keyspace *opened = home_named(self, command, command->opened);
    return (restored != NULL && catalog_home_is_removed(restored)) ||
           (opened != NULL && catalog_home_is_initializing(opened)) ||
           (command->frozen_heir != 0 && catalog_frozen_homes(self, command->keyspace) != 0);
}

// --- Stock

static void pass_on(const struct catalog *self, struct catalog_home_history *history,
                    uint32_t homes, uint32_t heir) {
    const uint32_t number = shard_home_number(heir);
    history->inherited[number] |= (uint16_t)homes;
    if (catalog__legacy_lacks_home_states(self)) { return; }
    for (uint32_t i = 0; i < history->count; i++) {
        history->inherited[i] &= (uint16_t) ~(i == number ? 1U << number : homes);
    }
}

uint16_t catalog_frozen_after(const struct catalog *catalog, const struct catalog_set_homes *self) {
    const struct shard_homes removed = catalog_set_homes_removed(catalog, self);
    uint32_t frozen = catalog_frozen_homes(catalog, self->keyspace);
    for (uint32_t i = 0; i < removed.count; i++) {
        const uint32_t id = removed.keyspaces[i];
        const uint32_t number = shard_home_number(id);
        frozen |= catalog_homes(catalog, id).inherited[number] ^ 1U << number;
    }
    return (uint16_t)frozen;
}

static void name_heir(struct catalog *self, uint32_t id) {
    struct catalog_keyspace heir = *catalog_keyspace_by_id(self, id);
    pass_on(self, &heir.homes, catalog_frozen_homes(self, id), id);
    const enum status st = catalog__put_shared(self, &heir);
    ASSERT(st == STATUS_OK);
    ASSERT(catalog_frozen_homes(self, id) == 0);
}

// --- States

void catalog__remove_home(struct catalog *self, const struct catalog_set_homes *command,
                          uint32_t id, struct catalog_home_history *history) {
    const uint32_t number = shard_home_number(id);
    const uint32_t heir = command->heirs[number];
    if (heir != 0) {
        // The home may have spent what it inherited, so its heir must take over those homes too.
        const uint32_t earlier = history->inherited[number];
        pass_on(self, history, earlier | (has_heir(history, number) ? 0 : 1U << number), heir);
    }
    if (heir != 0 || catalog__legacy_lacks_home_states(self)) {
        catalog__erase(self, id);
        return;
    }
    struct catalog_keyspace home = *catalog_keyspace_by_id(self, id);
    home.home_state = CATALOG_HOME_REMOVED;
    home.version = self->version;
    home.deletion = (struct catalog_deletion){self->version, .since = command->since};
    memcpy(home.deletion.by, command->by, sizeof(home.deletion.by));
    const enum status st = catalog__put_keyspace(self, &home);
    ASSERT(st == STATUS_OK);
}

// To the other homes, this is the end of a long partition.
static void restore_home(struct catalog *self, struct catalog_keyspace home) {
    home.home_state = CATALOG_HOME_INITIALIZING;
    home.deletion = (struct catalog_deletion){0};
    home.version = home.policy.version = self->version;
    const enum status st = catalog__put_keyspace(self, &home);
    ASSERT(st == STATUS_OK);  // a full name is never reused
    if (home.homes.detached) { catalog__detach_homes(self, home.id); }
}

static void open_home(struct catalog *self, uint32_t id) {
    self->keyspaces[catalog__keyspace_position(self, id)].home_state = CATALOG_HOME_OPEN;
}

// The homes that were removed earlier have relied on the one that is now lost.
static void keep_removed_homes(struct catalog *self, uint32_t keyspace) {
    for (const struct catalog_keyspace *it = NULL;
         (it = catalog__next_home(self, keyspace, it)) != NULL;) {
        if (!catalog_home_is_removed(it)) { continue; }
        self->keyspaces[catalog__keyspace_position(self, it->id)].home_state =
            CATALOG_HOME_ONLY_COPY;
    }
}

void catalog__change_home_states(struct catalog *self, const struct catalog_set_homes *command,
                                 const struct shard_homes *remaining) {
    const struct catalog_keyspace *home = home_named(self, command, command->restored);
    if (home != NULL && catalog_home_is_removed(home)) { restore_home(self, *home); }
    home = home_named(self, command, command->opened);
    if (home != NULL && catalog_home_is_initializing(home)) { open_home(self, home->id); }
    bool has_open_home = false;
    for (uint32_t i = 0; i < remaining->count; i++) {
        home = catalog_keyspace_by_id(self, remaining->keyspaces[i]);
        has_open_home |= !catalog_home_is_initializing(home);
    }
    // After a forced removal of all complete homes, the others have nothing left to wait for.
    for (uint32_t i = 0; i < remaining->count && !has_open_home; i++) {
        open_home(self, remaining->keyspaces[i]);
    }
    if (command->removes_only_copy) { keep_removed_homes(self, command->keyspace); }
    if (command->frozen_heir != 0) { name_heir(self, command->frozen_heir); }
}
