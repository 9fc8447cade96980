// SPDX-License-Identifier: Apache-2.0
// command_id.h - what a commit carries if its caller has supplied the transaction ID.
// Invariants: a registration is not part of the request: it affects neither the hashes of a commit
//             nor its size limit. It is logged from CLUSTER_VERSION_REQUEST_IDS on. The ID key,
//             private IDs and reservations are stored, so their functions never change.
// Ownership:  views point into their input.
// Thread:     pure.
// See:        docs/internals/protocols/transactions.md "Transaction IDs";
//             tests/unit/txn/command/command_id_test.c
#pragma once

#include "txn/command/command.h"

enum { COMMAND_ID_KEY_SIZE = SHARD_KEYSPACE_PREFIX_SIZE + 8, COMMAND_ID_PREFIX_SIZE_MAX = 64 };

// Returns the key at which all requests with this ID meet. Nothing is written under it.
struct slice command_id_key(uint32_t keyspace, struct txn_id txn, uint8_t out[COMMAND_ID_KEY_SIZE]);
// Returns the number that stands for a user in outcomes; 0 for an empty name.
uint64_t command_id_user(struct slice name);
// Returns the ID under which a user's requests run if another user has taken `txn`.
struct txn_id command_id_private(struct txn_id txn, uint64_t user);
// These return the ID of a reservation, whose outcome names the one user who may use a private ID
// of `txn` on some keys. The first takes a user key, or a prefix of one.
struct txn_id command_id_reservation(struct txn_id txn, struct slice key, bool is_prefix);
// A range has that of the longest prefix of all its keys, up to COMMAND_ID_PREFIX_SIZE_MAX bytes.
struct txn_id command_id_span_reservation(struct txn_id txn, struct command_span span);

// Makes the shard of the ID key a participant, and names the user whose outcome it will be.
struct command_registration {
    uint64_t user;     // 0 = anonymous
    struct slice key;  // the ID key; empty in the parts of a transaction that lie on other shards
};

// Writes nothing if both fields are zero. It follows the stamp, and precedes the commit.
void command_registration_encode(struct codec_writer *w, const struct command_registration *self);
// Returns zeros for a commit without one.
struct command_registration command_registration_of(struct slice commit);

// These two change an encoded commit in place. Its keys do not move.
// Returns the commit without its registration.
struct slice command_registration_remove(uint8_t *commit, size_t size);
void command_commit_set_id(uint8_t *commit, size_t size, struct txn_id txn);
