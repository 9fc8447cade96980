// SPDX-License-Identifier: Apache-2.0
// home_wire.h - the homes of a keyspace and the concurrent values of a row, as protobuf fields.
// Invariants: `others` follows the row's value in its message, which liblightcone relies on.
// Ownership:  values.
// Thread:     pure.
// See:        api/homes/README.md
#pragma once

#include "api/proto/wire.h"
#include "dataplane/shard/shard_home.h"
#include "txn/crdt/crdt.h"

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
