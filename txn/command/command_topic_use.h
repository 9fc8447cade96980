// SPDX-License-Identifier: Apache-2.0
// command_topic_use.h - the topic that a mutation emits to or consumes from.
// Invariants: the mutation has been verified.
// Ownership:  it is borrowed.
// Thread:     pure.
// See:        docs/internals/protocols/outbox.md; tests/cluster/streams/queue_test.py
#pragma once

#include "txn/command/command_topic.h"

// Returns 0 for other kinds of mutation.
static inline uint32_t command_topic_of(const struct command_mutation *mutation) {
    if (!command_is_of_effect(mutation->kind)) { return 0; }
    return codec_load_u32(mutation->value.data +
                          (mutation->kind == COMMAND_EMIT ? COMMAND_ORDINAL_SIZE : 0));
}
