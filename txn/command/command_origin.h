// SPDX-License-Identifier: Apache-2.0
// command_origin.h - where a restored outcome was committed. A commit's hash covers the ids of its
// keyspace and topics, which a restore changes, so a retry is hashed under the original ids.
// Invariants: an outcome keeps its first origin through any number of restores.
// Ownership:  values.
// Thread:     pure.
// See:        docs/internals/protocols/backup.md; tests/unit/txn/command/command_origin_test.c
#pragma once

#include "dataplane/codec/codec.h"

enum { COMMAND_ORIGIN_TOPICS = 64, COMMAND_ORIGIN_SIZE_MAX = 5 + COMMAND_ORIGIN_TOPICS };

struct command_origin {
    uint32_t keyspace;                      // 0 = the outcome was not restored
    uint8_t topics[COMMAND_ORIGIN_TOPICS];  // by current slot: 1 + the original one; 0 = the same
};

// An origin without a keyspace has no bytes, so the enclosing record needs a flag for any other.
struct slice command_origin_store(const struct command_origin *self,
                                  uint8_t out[COMMAND_ORIGIN_SIZE_MAX]);
void command_origin_decode(struct codec_reader *r, struct command_origin *out);

// Returns the origin after a restore from `keyspace`. By slot there, `topics` has each topic's id
// after the restore, or 0.
struct command_origin command_origin_after(const struct command_origin *self, uint32_t keyspace,
                                           const uint32_t topics[COMMAND_ORIGIN_TOPICS]);

// Returns whether a verified commit would have had this request hash at the origin.
bool command_origin_matches(const struct command_origin *self, struct slice commit, uint64_t hash);
