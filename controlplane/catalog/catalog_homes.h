// SPDX-License-Identifier: Apache-2.0
// catalog_homes.h - active-active keyspaces. Each consists of homes named NAME@REGION.
// Invariants: homes share their serial number, base name, retention, topics and deletion, so a
//             command that changes those for one changes them for all. At least one home is open. A
//             home's stock rights belong to at most one current home. No ordinary keyspace has the
//             base name.
// See:        docs/internals/protocols/active-active.md;
//             tests/unit/controlplane/catalog/catalog_homes_test.c
#pragma once

#include "controlplane/catalog/catalog.h"

static inline bool catalog_home_is_initializing(const struct catalog_keyspace *keyspace) {
    return keyspace->home_state == CATALOG_HOME_INITIALIZING;
}

// Such a record is a deleted keyspace of its own. It is no sibling, but follows their changes.
static inline bool catalog_home_is_removed(const struct catalog_keyspace *keyspace) {
    return keyspace->home_state >= CATALOG_HOME_REMOVED;
}

static inline const char *catalog_region_of(const struct catalog_keyspace *home) {
    return home->homes.regions[shard_home_number(home->id)];
}

// Returns the homes that replicate with this one, itself included. There are none for an ordinary,
// deleted or removed keyspace.
struct shard_homes catalog_homes(const struct catalog *self, uint32_t keyspace);
// Returns the homes of a base name such as "carts"; none unless it is an active-active keyspace.
struct shard_homes catalog_homes_named(const struct catalog *self, struct slice name);
// Returns every keyspace with the serial number of this id, deleted or not: all current homes, or
// one other keyspace. `keyspace` may be the serial number itself.
struct shard_homes catalog_siblings(const struct catalog *self, uint32_t keyspace);
// Also knows removed homes. Returns "" for a number that this copy of the catalog has not seen.
const char *catalog_home_region(const struct catalog *self, uint32_t keyspace, uint32_t number);

// Writes the comma-separated regions of the current homes.
void catalog_home_regions(const struct catalog *self, uint32_t keyspace,
                          char out[CATALOG_REGIONS_SIZE]);
// Returns a bit for each home number whose stock rights no current home has.
uint16_t catalog_frozen_homes(const struct catalog *self, uint32_t keyspace);

// Returns the name without its "@REGION".
struct slice catalog_base_name(const struct catalog_keyspace *keyspace);
// Like catalog_keyspace_by_name, but a base name finds the first home.
const struct catalog_keyspace *catalog_keyspace_or_home(const struct catalog *self,
                                                        struct slice name);
// Returns the version of the latest change to any sibling.
uint64_t catalog_siblings_version(const struct catalog *self, uint32_t keyspace);

// SET_HOMES adds and removes homes. A home with an entry in `heirs` is erased. Any other is kept
// as a removed home. The result is the catalog's version.
struct catalog_set_homes {
    uint32_t keyspace;                   // any of the homes
    uint64_t version;                    // catalog_siblings_version when this was decided
    char regions[CATALOG_REGIONS_SIZE];  // the complete new list
    uint32_t unfit_count;                // as in catalog_create_keyspace
    struct node_id unfit[CATALOG_NODES_MAX];
    // By the number of a removed home: the id of a remaining one that has all its commits, or 0.
    uint32_t heirs[SHARD_HOME_NUMBERS];
    // These homes are given by id; 0 = none.
    uint32_t restored;     // a removed home that returns, although `regions` lacks it
    uint32_t opened;       // an initializing or the restored home, which may serve clients
    uint32_t frozen_heir;  // a remaining home, which takes over all frozen stock rights
    bool removes_only_copy;
    struct hlc_ts since;  // these two are for the deletion of a removed home
    char by[CATALOG_BY_SIZE];
};
void catalog_set_homes_encode(struct codec_writer *w, const struct catalog_set_homes *self);
// NOT_FOUND, INVALID_ARGUMENT, FAILED_PRECONDITION, RESOURCE_EXHAUSTED.
NODISCARD enum status catalog_set_homes_check(const struct catalog *catalog,
                                              const struct catalog_set_homes *self,
                                              struct err *err);
// Returns the homes that the command removes.
struct shard_homes catalog_set_homes_removed(const struct catalog *catalog,
                                             const struct catalog_set_homes *self);

// Returns catalog_frozen_homes as it would be after a forced removal, without an heir.
uint16_t catalog_frozen_after(const struct catalog *catalog, const struct catalog_set_homes *self);

// FAILED_PRECONDITION: the shard must not be recovered, because its home replicates with others.
NODISCARD enum status catalog_home_recovery_check(const struct catalog *self,
                                                  const struct shard_descriptor *shard,
                                                  struct err *err);
