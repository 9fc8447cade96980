// SPDX-License-Identifier: Apache-2.0
// command_collection.h - recognizes the keys of collections by their shape.
// Invariants: replicas depend on these tests, so they must never change. All take stored keys.
// Thread:     pure.
// See:        docs/internals/protocols/collections.md "Raw writes";
//             tests/unit/txn/command/command_collection_test.c
#pragma once

#include "txn/command/command.h"

// Returns whether a key is (C, "schema"), for any string C.
bool command_is_schema_key(struct slice key);
// Returns whether a key is a schema key, or begins with (C, "doc") or (C, "index", N > 0).
bool command_is_collection_key(struct slice key);
// Returns whether a key of a collection can lie between two keys, by their first bytes.
bool command_may_hold_collection(struct slice low, struct slice high);
// Returns the root of the collection whose keys the bound of a range would divide, or nothing.
struct slice command_collection_cut_by(struct slice bound);
// Returns whether the mutation writes a key of a collection, or deletes a range that cuts one.
bool command_changes_collection(const struct command_mutation *mutation);
