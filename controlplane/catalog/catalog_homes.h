// SPDX-License-Identifier: Apache-2.0
// catalog_homes.h - active-active keyspaces. Each consists of homes named NAME@REGION.
// Invariants: homes share their serial number, base name, retention, topics and deletion, so a
//             command that changes those for one changes them for all. A removed home is erased at
//             once. No ordinary keyspace has the base name. All needs CLUSTER_VERSION_HOMES.
// Ownership:  as in catalog.h.
// Thread:     as in catalog.h.
// See:        docs/internals/protocols/home-membership.md;
//             tests/unit/controlplane/catalog/catalog_homes_test.c
#pragma once

#include "controlplane/catalog/catalog.h"

// Returns the homes that replicate with this one, itself included. There are none for an ordinary,
// deleted or removed keyspace.
struct shard_homes catalog_homes(const struct catalog *self, uint32_t keyspace);
// Returns the homes of a base name such as "carts"; none unless it is an active-active keyspace.
struct shard_homes catalog_homes_named(const struct catalog *self, struct slice name);
// Returns every keyspace with the serial number of this id, deleted or not: all homes, or one
// ordinary keyspace. `keyspace` may be the serial number itself.
struct shard_homes catalog_siblings(const struct catalog *self, uint32_t keyspace);
// Also knows removed homes. Returns "" for a number that this copy of the catalog has not seen.
const char *catalog_home_region(const struct catalog *self, uint32_t keyspace, uint32_t number);

// Returns the name without its "@REGION".
struct slice catalog_base_name(const struct catalog_keyspace *keyspace);
// Like catalog_keyspace_by_name, but a base name finds the first home.
const struct catalog_keyspace *catalog_keyspace_or_home(const struct catalog *self,
                                                        struct slice name);
// Returns the version of the latest change to any sibling.
uint64_t catalog_siblings_version(const struct catalog *self, uint32_t keyspace);

// SET_HOMES adds and removes homes. Commits that only a removed home has are lost. Its result is
// the catalog's version afterward.
struct catalog_set_homes {
    uint32_t keyspace;                   // any of the homes
    uint64_t version;                    // catalog_siblings_version when this was decided
    char regions[CATALOG_REGIONS_SIZE];  // the complete new list
    uint32_t unfit_count;                // as in catalog_create_keyspace
    struct node_id unfit[CATALOG_NODES_MAX];
    // By the number of a removed home: the id of a remaining one that has all its commits, or 0.
    uint32_t heirs[SHARD_HOME_NUMBERS];
};
void catalog_set_homes_encode(struct codec_writer *w, const struct catalog_set_homes *self);
// NOT_FOUND, INVALID_ARGUMENT, FAILED_PRECONDITION, RESOURCE_EXHAUSTED.
NODISCARD enum status catalog_set_homes_check(const struct catalog *catalog,
                                              const struct catalog_set_homes *self,
                                              struct err *err);
// Returns the homes that the command removes.
struct shard_homes catalog_set_homes_removed(const struct catalog *catalog,
                                             const struct catalog_set_homes *self);

// FAILED_PRECONDITION: the shard must not be recovered, because its home replicates with others.
NODISCARD enum status catalog_home_recovery_check(const struct catalog *self,
                                                  const struct shard_descriptor *shard,
                                                  struct err *err);
