// SPDX-License-Identifier: Apache-2.0
// command_retry.h - the retry state of an outbox message, and the rules for counting failures.
// Invariants: each delivery counts at most once, however often its outcome is reported.
// Ownership:  values.
// Thread:     pure.
// See:        docs/internals/protocols/outbox.md
#pragma once

#include "dataplane/codec/codec.h"

enum { COMMAND_RETRY_COUNT_MAX = 1023 };  // counts saturate here, above every topic limit

struct command_retry_counts {
    uint16_t last;       // the latest delivery that was counted
    uint16_t failures;   // compared with deliveries_max
    uint16_t abandoned;  // consecutive deliveries without an answer
    uint16_t excused;    // the latest of those, for which another message may be to blame
};

// All zero for a message that has never failed.
struct command_retry {
    struct command_retry_counts counts;
    uint32_t refusals;
    uint32_t delay_ms;  // bounds the wait at a leader whose clock is behind
    uint64_t due_us;    // wall clock
};
void command_retry_encode(struct codec_writer *w, const struct command_retry *self);
struct command_retry command_retry_decode(struct codec_reader *r);

// Returns whether a delivery is neither answered nor superseded by a counted one.
bool command_retry_is_open(const struct command_retry_counts *self, uint32_t delivery);
// Counts a `later` or a refusal. Returns false for a duplicate.
bool command_retry_count_answer(struct command_retry_counts *self, uint32_t delivery);
// Counts a timeout or a disconnect. Returns false for a duplicate.
bool command_retry_count_abandoned(struct command_retry_counts *self, uint32_t delivery,
                                   bool alone);
// Returns whether the message may be what crashes its consumers.
bool command_retry_is_suspect(const struct command_retry_counts *self);
// Returns whether the next delivery decides about dead-lettering an abandoned message.
bool command_retry_is_exclusive(const struct command_retry_counts *self, uint32_t deliveries_max);
