// SPDX-License-Identifier: Apache-2.0
// effect_wire.h - effects and the answers to them, as lightcone.proto has them.
// Invariants: what is decoded lies within the limits of txn/command.
// Ownership:  decoded structs hold views into their input and into the space for their key.
// Thread:     pure.
// See:        api/stream/README.md
#pragma once

#include "api/proto/wire.h"
#include "txn/command/command_act.h"
#include "txn/command/command_outbox.h"

// Adds a WaitingEffect as field 1.
void effect_wire_put(struct proto_writer *w, const char *topic,
                     const struct command_outbox_row *row, uint32_t tries);

// Makes key and position of an effect from those of an EffectRef. `space` begins with the
// keyspace's prefix. INVALID_ARGUMENT.
NODISCARD enum status effect_wire_name(struct slice key, struct slice position,
                                       uint8_t space[SHARD_KEY_SIZE_MAX],
                                       struct command_effect *out, struct err *err);
// Decodes an Answer in a topic of this name likewise; the caller sets the topic's id.
NODISCARD enum status effect_wire_answer(struct slice message, const char *topic,
                                         uint8_t space[SHARD_KEY_SIZE_MAX], struct command_act *out,
                                         struct err *err);
