// SPDX-License-Identifier: Apache-2.0
// outbox_index.h - the keys of a shard's first effect records, in memory. The store steps over each
// consumed effect until it has compacted it: without the index, every look at a drained topic
// would.
// Invariants: holds exactly the keys that the store has from the shard's start up to a horizon.
// Ownership:  copies its keys; views live until the next call on the index or its reader.
// Thread:     the shard loop.
// See:        txn/outbox/README.md; tests/unit/txn/outbox/outbox_index_test.c
#pragma once

#include "storage/engine/engine.h"

enum { OUTBOX_INDEX_SIZE_MAX = 256 << 10 };

struct outbox_index;

// Of the records [start, end) in ENGINE_EFFECT.
struct outbox_index *outbox_index_create(struct engine *engine, struct slice start,
                                         struct slice end);
// NULL is allowed.
void outbox_index_destroy(struct outbox_index *self);
// Notes that a record is put or removed. The store has the change before the next reader opens.
void outbox_index_note(struct outbox_index *self, struct slice key, bool there);

// Reads the records in order: by the index as far as that goes, then by a cursor.
struct outbox_reader {
    struct slice key;  // of the record found
    struct slice end;  // the caller may lower it before the first search
    bool is_single;    // the caller reads one value at most
    // Private.
    struct outbox_index *index;
    struct engine_cursor *cursor;
    struct buf value;
};
// STATUS_CORRUPT, STATUS_IO; the reader is to be closed in any case.
NODISCARD enum status outbox_reader_open(struct outbox_reader *self, struct outbox_index *index);
void outbox_reader_close(struct outbox_reader *self);
// Finds the first record from `key` on, which lies behind the one found last. STATUS_NOT_FOUND.
NODISCARD enum status outbox_reader_find(struct outbox_reader *self, struct slice key);
NODISCARD enum status outbox_reader_value(struct outbox_reader *self, struct slice *out);
