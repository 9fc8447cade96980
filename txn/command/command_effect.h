// SPDX-License-Identifier: Apache-2.0
// command_effect.h - the values of the mutations that emit and consume effects.
// Invariants: equal effects have equal encodings, but for the ordinal; positions compare as their
//             texts do.
// Ownership:  decoded structs hold views into their input.
// Thread:     pure.
// See:        docs/internals/protocols/outbox.md; tests/unit/txn/apply/apply_effect_test.c
#pragma once

#include "txn/command/command.h"

enum {
    COMMAND_EFFECT_PAYLOAD_SIZE_MAX = 256 << 10,
    COMMAND_HEADERS_MAX = 128,
    COMMAND_HEADERS_SIZE_MAX = 8 << 10,  // of all names and values
    COMMAND_ORDINAL_SIZE = 2,            // the first bytes of an encoded emit
    COMMAND_POSITION_SIZE = 10,
    COMMAND_POSITION_TEXT_SIZE = 2 * COMMAND_POSITION_SIZE + 1,
    COMMAND_TOPIC_MAX = INT32_MAX,
    COMMAND_REASON_SIZE_MAX = 256,  // of a refusal
};
// Marks the topic of a dead letter.
#define COMMAND_TOPIC_DEAD (UINT32_C(1) << 31)

// The place of an effect among those of its key.
struct command_position {
    struct hlc_ts commit;
    uint16_t ordinal;  // counts the emits of the whole request
};
#define COMMAND_POSITION_LAST ((struct command_position){HLC_MAX, UINT16_MAX})

int command_position_compare(struct command_position a, struct command_position b);
// Stores it so that the bytes sort as positions do.
void command_position_store(struct command_position self, uint8_t out[COMMAND_POSITION_SIZE]);
struct command_position command_position_load(const uint8_t from[COMMAND_POSITION_SIZE]);
void command_position_encode(struct codec_writer *w, struct command_position self);
struct command_position command_position_decode(struct codec_reader *r);
char *command_position_format(struct command_position self, char out[COMMAND_POSITION_TEXT_SIZE]);
// Returns false for anything but 20 hex digits.
bool command_position_parse(struct slice text, struct command_position *out);

// Names an effect.
struct command_effect {
    struct slice key;
    uint32_t topic;
    struct command_position position;
};

struct command_header {
    struct slice name;
    struct slice value;
};

struct command_emit {
    uint16_t ordinal;
    uint32_t topic;
    struct hlc_ts not_before;  // zero = at once
    struct slice payload;
    uint32_t header_count;
    struct command_header headers[COMMAND_HEADERS_MAX];  // ascending by name
};
// Sorts a header in, or replaces the one of its name. False when there are too many.
bool command_emit_set_header(struct command_emit *self, struct command_header header);
size_t command_emit_headers_size(const struct command_emit *self);
void command_emit_encode(struct codec_writer *w, const struct command_emit *self);
NODISCARD enum status command_emit_decode(struct slice encoded, struct command_emit *out);
void command_emit_renumber(uint8_t *encoded, uint16_t ordinal);

struct command_consume {
    uint32_t topic;
    struct command_position position;
};
void command_consume_encode(struct codec_writer *w, const struct command_consume *self);
NODISCARD enum status command_consume_decode(struct slice encoded, struct command_consume *out);

// Tells whether a verified commit emits, but no more effects than it consumes.
bool command_commit_relays(struct slice commit);
