// SPDX-License-Identifier: Apache-2.0
// command_act.h - what consumers and operators do about effects: as a request, and as a log entry.
// Invariants: a list sends no dead letter back twice, and those of a key in their order.
// Ownership:  decoded structs hold views into their input.
// Thread:     pure.
// See:        docs/internals/protocols/outbox.md
#pragma once

#include "txn/command/command_effect.h"
#include "txn/command/command_retry.h"

enum {
    COMMAND_ACTS_MAX = 4096,         // of a list
    COMMAND_BACKS_MAX = 64,          // among them: each one copies a record
    COMMAND_FAILURES_MAX = 128,      // likewise
    COMMAND_UNLOGGED_MS_MAX = 1000,  // an UNSTARTED with a longer delay is logged
};
#define COMMAND_TIMED_OUT_TEXT "not acknowledged within the visibility timeout"

// By value in the log: append only.
enum command_act_kind {
    COMMAND_DONE = 1,      // removes the effect
    COMMAND_LATER,         // in the log: does nothing
    COMMAND_REFUSED,       // in the log: makes the effect a dead letter
    COMMAND_WORKING,       // stays out of the log
    COMMAND_SKIP,          // removes the effect, and tells whether it was there
    COMMAND_BACK,          // makes a dead letter the last effect of its key
    COMMAND_DROP,          // removes a dead letter
    COMMAND_BURY,          // only in a request: logged as REFUSED, whatever the number of refusals
    COMMAND_UNSTARTED,     // only in a request: a LATER that does not count
    COMMAND_TIMED_OUT,     // only in a request, from the gateway
    COMMAND_DISCONNECTED,  // likewise
    COMMAND_RETRY,         // only in the log: stores the retry state
    COMMAND_ACT_KIND_COUNT
};

// The delivery that an answer is about.
struct command_delivery {
    uint32_t gateway;  // 0 = the act has no delivery
    uint64_t subscription;
    uint32_t tries;  // 0 = unknown
    bool alone;      // TIMED_OUT, DISCONNECTED: the consumer held no other message
};

struct command_act {
    enum command_act_kind kind;
    struct command_effect effect;  // without COMMAND_TOPIC_DEAD
    uint32_t later_ms;             // LATER; 0 = the leader chooses
    struct slice reason;           // LATER, REFUSED, BURY
    struct command_delivery delivery;
    struct command_retry retry;  // RETRY
};

// Returns whether the act is the consumer's report that processing failed.
static inline bool command_act_is_nack(enum command_act_kind kind) {
    return kind == COMMAND_LATER || kind == COMMAND_REFUSED;
}

// Returns whether the act is the gateway's report that the consumer never answered.
static inline bool command_act_abandons(enum command_act_kind kind) {
    return kind == COMMAND_TIMED_OUT || kind == COMMAND_DISCONNECTED;
}

// Returns whether the act ends a delivery and leaves the message to be retried.
static inline bool command_act_retries(enum command_act_kind kind) {
    return command_act_is_nack(kind) || command_act_abandons(kind) || kind == COMMAND_UNSTARTED;
}

// Returns whether the act comes from Outbox.Amend.
static inline bool command_act_amends(enum command_act_kind kind) {
    return kind == COMMAND_SKIP || kind == COMMAND_BACK || kind == COMMAND_DROP ||
           kind == COMMAND_BURY;
}

// Returns whether a logged act removes or moves a record.
static inline bool command_act_removes(enum command_act_kind kind) {
    return kind == COMMAND_DONE || kind == COMMAND_REFUSED || command_act_amends(kind);
}

// Adds an act to the list that the writer's buffer holds; an empty buffer begins one.
void command_act_encode(struct codec_writer *w, const struct command_act *self);
bool command_is_acts(struct slice encoded);
// STATUS_CORRUPT.
NODISCARD enum status command_acts_verify(struct slice encoded);
struct codec_reader command_acts_open(struct slice encoded);
// Returns false behind the last act, and when the reader has failed.
bool command_acts_next(struct codec_reader *r, struct command_act *out);
// Tells whether a lies before b, by key and position.
bool command_effect_before(const struct command_effect *a, const struct command_effect *b);
