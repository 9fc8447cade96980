// SPDX-License-Identifier: Apache-2.0
// catalog_orders.h - the commands of operations: states of nodes, targets of many shards, policies.
// Invariants: an item names what it was decided on, so a late one
//             changes nothing; the result of each command is the catalog's version afterwards.
// See:        controlplane/operations/README.md; tests/unit/controlplane/operations
#pragma once

#include "controlplane/catalog/catalog.h"

// SET_NODE_STATE: changes all nodes named, or none. A node that is in `to` already stays as it is.
struct catalog_set_state {
    struct hlc_ts since;
    char by[CATALOG_BY_SIZE];
    uint32_t count;
    struct catalog_state_item {
        struct node_id node;
        enum catalog_node_state from;
        enum catalog_node_state to;
        uint32_t boot;
    } items[CATALOG_NODES_MAX];
};
void catalog_set_state_encode(struct codec_writer *w, const struct catalog_set_state *self);
// NOT_FOUND (node), INVALID_ARGUMENT (a node named twice), FAILED_PRECONDITION (another state than
// `from`, replicas on a node that is to be decommissioned, no node would stay).
NODISCARD enum status catalog_set_state_check(const struct catalog *catalog,
                                              const struct catalog_set_state *self,
                                              struct err *err);
const char *catalog_node_state_name(enum catalog_node_state state);
// Returns whether the node is leaving or decommissioned.
bool catalog_node_departs(const struct catalog_node *node);

// STEER_SHARDS: PLACE_SHARD or CANCEL_SHARD for many shards, the catalog's own among them. An
// item is skipped when its shard has changed since, or when the single command would be refused.
enum { CATALOG_STEER_MAX = 256 };
struct catalog_steer {
    uint32_t count;
    struct catalog_steer_item {
        uint64_t map_version;              // of the descriptor that it was decided on
        struct catalog_place_shard place;  // without targets: cancel
    } items[CATALOG_STEER_MAX];
};
void catalog_steer_encode(struct codec_writer *w, const struct catalog_steer *self);

// ALTER_KEYSPACE: replaces the fields of the policy that `sets` names.
enum catalog_policy_field {
    CATALOG_POLICY_VOTERS = 1,
    CATALOG_POLICY_SURVIVE = 2,
    CATALOG_POLICY_ALLOWED = 4,
    CATALOG_POLICY_LEADERS = 8,
    CATALOG_ALTER_RETENTION = 16,
    CATALOG_ALTER_NAME = 32,
    CATALOG_ALTER_TTL = 64,
    CATALOG_POLICY_READERS = 128,
    CATALOG_POLICY_READ_AGE = 256,
    // For a home: the policy fields apply to its siblings too.
    CATALOG_ALTER_ALL_HOMES = 512,
    CATALOG_ALTER_PROVENANCE = 1024,
    CATALOG_ALTER_MAX_SIZE = 2048,
    CATALOG_ALTER_MAX_OPS = 4096,
    CATALOG_ALTER_MAX_BANDWIDTH = 8192,
    CATALOG_ALTER_COMPACTION = 16384,
    CATALOG_ALTER_OPTIONS = 2 * CATALOG_ALTER_COMPACTION - CATALOG_ALTER_PROVENANCE,
};
enum { CATALOG_READ_AGE_MS_MIN = 1000, CATALOG_READ_AGE_MS_MAX = 24 * 3600 * 1000 };
#define CATALOG_RETENTION_MS_MAX (UINT64_C(3660) * 24 * 3600 * 1000)
struct catalog_alter_keyspace {
    uint32_t keyspace;
    uint16_t sets;
    struct catalog_policy policy;  // its version is no part of the command
    uint64_t retention_ms;
    char name[CATALOG_NAME_SIZE_MAX];
    // The keyspace that has that name and is deleted in the same step; 0 = none.
    uint32_t replaced;
    struct catalog_deletion deletion;  // of that one: since and by
    uint64_t ttl_ms;                   // 0 = none
    uint64_t replaced_version;         // that `replaced` must still have; 0 = any
    struct shard_options options;
};
void catalog_alter_keyspace_encode(struct codec_writer *w,
                                   const struct catalog_alter_keyspace *self);
// Checks the policy that would result: NOT_FOUND, INVALID_ARGUMENT, FAILED_PRECONDITION (swap),
// ALREADY_EXISTS (name).
NODISCARD enum status catalog_alter_keyspace_check(const struct catalog *catalog,
                                                   const struct catalog_alter_keyspace *self,
                                                   struct err *err);
// Checks a complete policy: INVALID_ARGUMENT.
NODISCARD enum status catalog_policy_check(const struct catalog_policy *policy, struct err *err);
// Checks the default ttl of a keyspace: INVALID_ARGUMENT.
NODISCARD enum status catalog_ttl_check(uint64_t ttl_ms, struct err *err);
// Returns the number of voters that each shard of the keyspace is to have.
uint32_t catalog_keyspace_voters(const struct catalog_keyspace *keyspace);
const char *catalog_survive_name(enum catalog_survive survive);

enum { CATALOG_REGIONS_MAX = 8 };
// Returns the place of a region in a list of a policy, from 0; CATALOG_REGIONS_MAX = it is absent.
uint32_t catalog_region_place(const char *list, struct slice region);
// Checks a creation, but not its name or the nodes.
NODISCARD enum status catalog_creation_check(const struct catalog *self,
                                             const struct catalog_create_keyspace *command,
                                             struct err *err);
// Returns how many voters the new shards should have.
uint32_t catalog_creation_voters(const struct catalog_create_keyspace *command);
