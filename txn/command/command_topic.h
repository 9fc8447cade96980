// SPDX-License-Identifier: Apache-2.0
// command_topic.h - the settings of a topic, and the tally of what waits in it.
// Invariants: the tallies of a range's pages add up to that of the range.
// Ownership:  values.
// Thread:     pure.
// See:        docs/internals/protocols/outbox.md
#pragma once

#include "txn/command/command_outbox.h"

enum { COMMAND_TOPICS_MAX = 64 };  // of a keyspace

// A topic's id is 1 + slot + COMMAND_TOPICS_MAX * the number of topics deleted from that slot.
static inline uint32_t command_topic_slot(uint32_t id) {
    return (id - 1) % COMMAND_TOPICS_MAX;
}

struct command_topic {
    bool paused;
    uint32_t refusals_max;    // make a dead letter; 0 = none ever do
    uint32_t visibility_ms;   // an effect without an answer for so long is sent again
    uint64_t bytes_max;       // a shard with more effects, of all topics, takes no emit to this one
    uint32_t deliveries_max;  // failed deliveries that make a dead letter; 0 = no limit
    bool deleted;             // derived from the id, and never encoded
    // Catalog versions, while a deletion checks that the topic is empty; 0 = it is open.
    uint64_t closed;
    uint64_t renewed;  // when that deletion last showed that it is running
};
#define COMMAND_TOPIC_DEFAULT ((struct command_topic){false, 10, 30000, 256 << 20, 0, false, 0, 0})
// INVALID_ARGUMENT names the setting and its bounds.
NODISCARD enum status command_topic_check(const struct command_topic *self, struct err *err);
bool command_topic_equal(const struct command_topic *a, const struct command_topic *b);
void command_topic_encode(struct codec_writer *w, const struct command_topic *self);
struct command_topic command_topic_decode(struct codec_reader *r);

// By value on the wire.
enum command_sum {
    COMMAND_SUM_EFFECTS,
    COMMAND_SUM_BYTES,
    COMMAND_SUM_DEAD,
    // Keys, by the state of their first effect.
    COMMAND_SUM_READY,
    COMMAND_SUM_SENT,
    COMMAND_SUM_PARKED,
    COMMAND_SUM_NOT_DUE,
    COMMAND_SUM_COUNT
};

struct command_tally {
    uint64_t sums[COMMAND_SUM_COUNT];
    struct hlc_ts oldest;  // zero = no effect waits
    uint64_t due_us;       // the earliest outbox_due_us of a key; 0 = none, or unknown
    uint32_t consumers;
    char reason[COMMAND_REASON_SIZE_MAX + 1];  // of a recent failure
};
// Writes the tallies of all topics, by slot, and the record behind which the next page begins.
void command_tally_encode(struct codec_writer *w, const struct command_tally *tallies,
                          const struct command_effect *next);
// Adds such a page to the tallies, and moves its request on: an empty key ends. STATUS_CORRUPT.
NODISCARD enum status command_tally_add(struct slice page, struct command_tally *tallies,
                                        struct command_outbox *request);
