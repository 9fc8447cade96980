// SPDX-License-Identifier: Apache-2.0
// outbox.h - the records of effects in the store, and pages of them.
// Invariants: records sort by key, topic and position, within the bounds of their shard's versions.
// Ownership:  inputs are borrowed.
// Thread:     the shard loop.
// See:        txn/outbox/README.md; docs/protocols/outbox.md
#pragma once

#include "storage/mvcc/mvcc.h"
#include "txn/command/command_outbox.h"
#include "txn/outbox/outbox_index.h"

enum {
    OUTBOX_SUFFIX_SIZE = sizeof(uint32_t) + COMMAND_POSITION_SIZE,
    OUTBOX_KEY_SIZE_MAX = MVCC_KEY_SIZE_MAX + OUTBOX_SUFFIX_SIZE,
    OUTBOX_PAGE_KEYS_MAX = 1024,  // that one page looks at
};

// Names an effect.
struct outbox_name {
    struct slice key;
    uint32_t topic;
    struct command_position position;
};
// Returns the key of its record in ENGINE_EFFECT.
struct slice outbox_key_encode(const struct outbox_name *name, uint8_t out[OUTBOX_KEY_SIZE_MAX]);
// Puts the name's key into `space`. STATUS_CORRUPT.
NODISCARD enum status outbox_key_decode(struct slice encoded, uint8_t space[SHARD_KEY_SIZE_MAX],
                                        struct outbox_name *out);
// Checks a record of a shard whose largest timestamp is `latest`. STATUS_CORRUPT.
NODISCARD enum status outbox_record_check(struct slice key, struct slice value,
                                          struct hlc_ts latest);

// Writes a page, which ends at the shard's `border` (empty = none) at the latest. Effects are due
// by the clock `now`. STATUS_CORRUPT, STATUS_IO; the writer's status.
NODISCARD enum status outbox_page(struct outbox_index *index, const struct command_outbox *request,
                                  struct slice border, struct hlc_ts now, struct codec_writer *w);
