// SPDX-License-Identifier: Apache-2.0
// command_take.h - how a gateway takes effects from a node: PEER_TAKE and PEER_EFFECTS.
// Invariants: a node makes page n of a subscription once; asked again, it sends the same.
// Ownership:  decoded structs hold views into their input.
// Thread:     pure.
// See:        docs/internals/protocols/outbox.md
#pragma once

#include "txn/command/command_outbox.h"

enum {
    COMMAND_TAKE_ROOM_MAX = 4096,
    COMMAND_TAKE_HOLD_NS = 500000000,  // a take that finds nothing gets an empty page after this
};

enum command_take_kind {
    COMMAND_TAKE_WAIT,   // answer when effects are ready; without room, by an empty page
    COMMAND_TAKE_FETCH,  // the gateway knows that some are: answer as soon as there is room
    COMMAND_TAKE_LEAVE,  // the consumer is gone: what it has goes to others
    COMMAND_TAKE_KIND_COUNT
};

// A further take of the same page replaces the room of the one before.
struct command_take {
    uint64_t subscription;
    uint64_t page;  // counts from 1
    uint32_t keyspace;
    uint32_t topic;
    enum command_take_kind kind;
    bool again;  // the page is overdue
    uint32_t room;
    uint32_t room_size;  // the effect that passes it is the page's last
    bool reclaims;       // a new leader should ask what the consumer holds
};
void command_take_encode(struct codec_writer *w, const struct command_take *self);
NODISCARD enum status command_take_decode(struct slice encoded, struct command_take *out);

struct command_taken {
    uint64_t subscription;
    uint64_t page;
    bool more;          // further effects are ready
    struct slice rows;  // of command_outbox_row_encode, each followed by u32 tries
    bool reclaim;       // the node leads another shard now, and asks for that
};
void command_taken_encode(struct codec_writer *w, const struct command_taken *self);
// Verifies the rows too.
NODISCARD enum status command_taken_decode(struct slice encoded, struct command_taken *out);
// Returns false behind the last row, and when the reader has failed.
bool command_taken_next(struct codec_reader *rows, struct command_outbox_row *out,
                        uint32_t *out_tries);
