// SPDX-License-Identifier: Apache-2.0
// command_outbox.h - the effects that wait in one topic of a shard: the request and its pages.
// Invariants: effects come by key, and those of a key by position.
// Ownership:  decoded structs hold views into their input.
// Thread:     pure.
// See:        docs/internals/protocols/outbox.md; tests/unit/txn/apply/apply_effect_test.c
#pragma once

#include "txn/command/command_effect.h"
#include "txn/command/command_retry.h"

enum {
    COMMAND_OUTBOX_EFFECTS_MAX = 10000,  // of a page
    COMMAND_OUTBOX_PAGE_SIZE = 1 << 20,  // the effect that passes it is the page's last
    COMMAND_OUTBOX_PERIODS_MAX = 16,
    COMMAND_OUTBOX_PERIOD_SIZE = 2 * sizeof(uint64_t),
};

// Where a page begins: behind this position of the key, then at the following keys.
struct command_outbox_place {
    struct slice key;  // a bound; empty = no page follows
    struct command_position after;
};

// Read at the leader, as a strong read is.
struct command_outbox {
    uint32_t topic;  // with COMMAND_TOPIC_DEAD: its dead letters
    struct command_outbox_place from;
    struct slice end;  // exclusive
    uint32_t limit;
    bool ready;  // of each key the first effect alone, if it is due
};
NODISCARD enum status command_outbox_check(const struct command_outbox *self, struct err *err);
void command_outbox_encode(struct codec_writer *w, const struct command_outbox *self);
NODISCARD enum status command_outbox_decode(struct slice encoded, struct command_outbox *out);

struct command_outbox_row {
    struct slice key;
    struct command_position position;
    struct txn_id txn;
    struct hlc_ts buried;  // of a dead letter
    struct slice reason;
    struct command_retry retry;
    // When a requeued message was pending before: pairs of u64 timestamps, from its commit on.
    struct slice periods;
    struct slice tail;  // the encoded periods and emit, which end the record
    struct slice encoded_emit;
    struct command_emit emit;
};
// A record is the id of the transaction, any retry state, any periods, and the encoded emit. That
// of a dead letter has u64 buried and slice reason before these. Leaves `key` and `position` alone.
NODISCARD enum status command_outbox_record_decode(struct slice record, bool dead,
                                                   struct command_outbox_row *out);
// Writes the periods of a dead letter that is requeued, including the one that began at `since`.
// Needs CLUSTER_VERSION_REQUEUES.
void command_outbox_periods_encode(struct codec_writer *w, const struct command_outbox_row *dead,
                                   struct hlc_ts since);
// Writes what precedes the tail in the record of a message that has failed.
void command_outbox_retry_encode(struct codec_writer *w, struct txn_id txn,
                                 const struct command_retry *retry);

// A page is rows, and then an end.
void command_outbox_row_encode(struct codec_writer *w, const struct command_effect *effect,
                               struct slice record);
void command_outbox_end_encode(struct codec_writer *w, struct command_outbox_place next);
// Returns false behind the last row, and when the reader has failed.
bool command_outbox_next(struct codec_reader *r, struct command_outbox_row *out);
NODISCARD enum status command_outbox_end_decode(struct codec_reader *r,
                                                struct command_outbox_place *out_next);
