// SPDX-License-Identifier: Apache-2.0
// command_tick.h - the payload of COMMAND_TICK, which raises and returns a strict keyspace's
// watermark.
// Invariants: each tick has one encoding.
// Ownership:  values.
// Thread:     pure.
// See:        docs/internals/protocols/strict-keyspaces.md
#pragma once

#include "txn/command/command.h"

enum { COMMAND_TICK_SIZE = 17 };

struct command_tick {
    struct hlc_ts publish;
    struct hlc_ts oldest;  // a watermark below this is raised to the present
    bool read_index;
};

void command_tick_encode(const struct command_tick *self, uint8_t out[COMMAND_TICK_SIZE]);
NODISCARD enum status command_tick_decode(struct slice encoded, struct command_tick *out);

// Copies an encoded read of any kind with another snapshot. Its own snapshot must decode.
void command_snapshot_replace(struct codec_writer *w, struct slice encoded,
                              const struct command_snapshot *snapshot);
