// SPDX-License-Identifier: Apache-2.0
// outbox.h - the records of effects in the store, and pages of them.
// Invariants: records sort by key, topic and position, within the bounds of their shard's versions.
// Ownership:  inputs are borrowed.
// Thread:     the shard loop.
// See:        txn/outbox/README.md; docs/internals/protocols/outbox.md
#pragma once

#include "storage/mvcc/mvcc.h"
#include "txn/command/command_outbox.h"
#include "txn/outbox/outbox_index.h"

enum {
    OUTBOX_SUFFIX_SIZE = sizeof(uint32_t) + COMMAND_POSITION_SIZE,
    OUTBOX_KEY_SIZE_MAX = MVCC_KEY_SIZE_MAX + OUTBOX_SUFFIX_SIZE,
    OUTBOX_PAGE_KEYS_MAX = 1024,  // that one page looks at
};

// Returns the key of an effect's record in ENGINE_EFFECT.
struct slice outbox_key_encode(const struct command_effect *name, uint8_t out[OUTBOX_KEY_SIZE_MAX]);
// Puts the name's key into `space`. STATUS_CORRUPT.
NODISCARD enum status outbox_key_decode(struct slice encoded, uint8_t space[SHARD_KEY_SIZE_MAX],
                                        struct command_effect *out);
// Checks a record of a shard whose largest timestamp is `latest`. STATUS_CORRUPT.
NODISCARD enum status outbox_record_check(struct slice key, struct slice value,
                                          struct hlc_ts latest);

// Goes through the records of a shard in their order.
struct outbox_walk {
    struct command_effect at;  // the record found last; the caller may raise it
    struct outbox_reader reader;
    enum status opened;
    struct command_effect before;         // `at`, before the last move
    uint8_t keys[2][SHARD_KEY_SIZE_MAX];  // of both
    uint8_t end[OUTBOX_KEY_SIZE_MAX];
};
// Begins behind an effect, which need not exist. Without an index the walk is UNAVAILABLE.
void outbox_walk_open(struct outbox_walk *self, struct outbox_index *index,
                      struct command_effect behind);
// Ends a walk that was just opened with the effects of its key and topic.
void outbox_walk_confine(struct outbox_walk *self);
void outbox_walk_close(struct outbox_walk *self);
// STATUS_NOT_FOUND at the end; STATUS_CORRUPT, STATUS_IO. STATUS_NOT_CACHED: a job is reading;
// open another walk from `at` later.
NODISCARD enum status outbox_walk_next(struct outbox_walk *self);
// Goes, without a search, to an effect of the same key and topic that is known to be there. The
// walk was just opened, and ends with it.
NODISCARD enum status outbox_walk_to(struct outbox_walk *self, struct command_position position);
// Passes over the records of the present key, but for those of a topic that is still to come.
void outbox_walk_skip(struct outbox_walk *self, uint32_t topic);
// Reads the record found. Views live until the walk moves. STATUS_NOT_CACHED: as above, and the
// last move is undone.
NODISCARD enum status outbox_walk_read(struct outbox_walk *self, struct slice *out_record,
                                       struct command_outbox_row *out);
// Returns the wall time from which the first message of a key is due: the latest of its commit, its
// `not_before` and the end of its backoff. It depends only on the record, so all leaders agree.
uint64_t outbox_due_us(const struct command_effect *effect, const struct command_outbox_row *row);

// Writes a page, which ends at the shard's `border` (empty = none) at the latest. Effects are due
// by the clock `now`. STATUS_CORRUPT, STATUS_IO; the writer's status. STATUS_NOT_CACHED: retry.
NODISCARD enum status outbox_page(struct outbox_index *index, const struct command_outbox *request,
                                  struct slice border, struct hlc_ts now, struct codec_writer *w);
