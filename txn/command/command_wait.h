// SPDX-License-Identifier: Apache-2.0
// command_wait.h - what a request waited for, and how long.
// Invariants: waits are only diagnostic; causes are sent to peers, so add new ones at the end.
// Ownership:  plain values.
// Thread:     pure.
// See:        docs/reference/logs.md "Slow calls"; tests/unit/txn/router/router_story_test.c
#pragma once

#include "dataplane/codec/codec.h"
#include "dataplane/shard/shard.h"

enum command_wait {
    COMMAND_WAIT_NODE,    // the gateway's own queue and work
    COMMAND_WAIT_PEER,    // the answer of another node, as far as that has not said why
    COMMAND_WAIT_LEADER,  // a leader that serves, or a map that names the shard
    COMMAND_WAIT_LOCK,
    COMMAND_WAIT_REPLICATION,  // a majority of the shard
    COMMAND_WAIT_DISK,         // the leader's own sync
    COMMAND_WAIT_CLOCK,
    COMMAND_WAIT_OVERLOAD,
    COMMAND_WAIT_RESOLVE,  // the end of an attempt on the shards of a transaction
    COMMAND_WAIT_LIMIT,    // the keyspace's rate limit; only at a gateway, so it is never sent
    COMMAND_WAIT_COUNT
};

struct command_waits {
    uint32_t us[COMMAND_WAIT_COUNT];  // saturates
    struct txn_id holder;             // of the latest lock; zero = not known
};

const char *command_wait_name(enum command_wait cause);
void command_waits_add(struct command_waits *self, enum command_wait cause, uint64_t us);
// Returns the sum over all causes.
uint64_t command_waits_us(const struct command_waits *self);
enum command_wait command_waits_longest(const struct command_waits *self);
// Of waits whose sum is not 0.
void command_waits_encode(struct codec_writer *w, const struct command_waits *self);
// Fails the reader for what no encoder writes.
void command_waits_decode(struct codec_reader *r, struct command_waits *out);
