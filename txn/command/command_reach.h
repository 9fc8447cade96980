// SPDX-License-Identifier: Apache-2.0
// command_reach.h - the shards and topics that a request touches.
// Thread:     pure.
// See:        txn/command/README.md; docs/internals/protocols/outbox.md;
//             tests/cluster/streams/queue_test.py
#pragma once

#include "txn/command/command.h"
#include "txn/command/command_topic.h"

// --- Shards ---
// Where a request lies among the shards: its routing key, and whether it fits one.
// Invariants: the router and the participant use the same functions.
// Ownership:  results are views into the arguments.

// Returns whether every key of the commit lies in the descriptor's range, and every range as a
// whole.
bool command_commit_fits(struct slice payload, const struct shard_descriptor *descriptor);
// The same for its ID key alone (command_id.h); true if it has none.
bool command_id_key_fits(struct slice payload, const struct shard_descriptor *descriptor);
// Returns whether a verified commit has a mutation other than a delete, a consume, or the
// bookkeeping of etcd's compaction.
bool command_commit_adds_data(struct slice payload);
// Returns the key by which a scan is routed: where it begins, or for a reverse one the largest key
// below its end, written into `out`.
struct slice command_scan_key(const struct command_scan *scan, uint8_t out[SHARD_KEY_SIZE_MAX]);

// --- Topics ---
// The topic that a mutation emits to or consumes from.
// Invariants: the mutation has been verified.

// Returns 0 for other kinds of mutation.
static inline uint32_t command_topic_of(const struct command_mutation *mutation) {
    if (!command_is_of_effect(mutation->kind)) { return 0; }
    return codec_load_u32(mutation->value.data +
                          (mutation->kind == COMMAND_EMIT ? COMMAND_ORDINAL_SIZE : 0));
}
