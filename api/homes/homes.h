// SPDX-License-Identifier: Apache-2.0
// homes.h - active-active keyspaces in responses.
// See:        api/homes/README.md
#pragma once

#include "api/proto/wire.h"
#include "dataplane/shard/shard_home.h"
#include "txn/crdt/crdt.h"

// --- Homes and concurrent values as protobuf fields ---
// Invariants: `others` follows the row's value in its message, which liblightcone relies on.
// Thread:     pure.

enum { HOME_NAME_SIZE = 64 };  // holds NAME@REGION

// An active-active keyspace as one node sees it.
struct home_list {
    char name[HOME_NAME_SIZE];
    struct shard_homes homes;                          // the nearest open one first
    char full_names[SHARD_HOMES_MAX][HOME_NAME_SIZE];  // in that order
    char regions[SHARD_HOME_NUMBERS][HOME_NAME_SIZE];  // by number, including removed homes
    uint16_t initializing;                             // a bit for each such home number
};

// The encoded field ErrorDetail.homes.
struct home_refs {
    uint32_t size;
    uint8_t bytes[SHARD_HOMES_MAX * (HOME_NAME_SIZE + 12)];
};

// Describes why a request cannot use the bare name, and returns INVALID_ARGUMENT.
enum status home_wire_refuse(const struct home_list *list, struct home_refs *out, struct err *err);
// Describes a home that does not exist, and returns NOT_FOUND. The error must not have `homes`,
// which would tell a client to choose one.
enum status home_wire_not_found(const struct home_list *list, struct err *err);
// Describes a home that has yet to copy the data, and returns UNAVAILABLE.
enum status home_wire_initializing(const char *name, struct err *err);
// Returns that error if the home is one of the list's initializing ones. `list` may be NULL.
NODISCARD enum status home_wire_check_open(const struct home_list *list, uint32_t keyspace,
                                           struct err *err);
// Returns the name without any "@REGION".
struct slice home_wire_bare_name(struct slice name);
// Appends one element of `others` to a ReadRow, ScanRow or Change.
void home_wire_put_other(struct proto_writer *w, const struct crdt_value *other,
                         const char *region);

// --- A keyspace's homes, ordered by distance from this node ---
// Invariants: the home in the node's region comes first, but initializing homes come last. Nothing
//             needs a catalog quorum.
// Ownership:  results are copies.
// Thread:     the node's loop.

struct node;
struct rpc_call;

// `keyspace` is any of the homes.
void home_lookup(struct node *node, uint32_t keyspace, struct home_list *out);
// Returns a hash that changes when the order of homes may have changed.
uint64_t home_lookup_distances(struct node *node);
// Fails a call that used the bare name of that keyspace. The caller has checked its grants.
void home_lookup_refuse(struct node *node, uint32_t keyspace, struct rpc_call *call);
// Like node_core_not_found, but lists the homes if the name has the form of one of them.
enum status home_lookup_not_found(struct node *node, struct slice name, struct err *err);
