// SPDX-License-Identifier: Apache-2.0
// snapshot_internal.h - the form of a chunk, and spans that own their keys.
// Invariants: the sum of a stream depends on every record before it, and on their order.
// Ownership:  a kept span holds references on its keys.
// Thread:     see snapshot.h.
// See:        storage/snapshot/README.md
#pragma once

#include "dataplane/codec/codec.h"
#include "storage/snapshot/snapshot.h"

// A chunk, in a codec envelope whose kind is the state machine's:
//
//   u32 number, from 0
//   number 0: slice meta | u8 count of spans
//   records:  u8 span + 1 | slice key | slice value     ascending by span, then key
//   u8 0 (more follow) or 255 (the last chunk)
//   the last: u64 count of all records | u64 their sum
//   from cluster version 14, if it is known: u8 percentage of the snapshot up to here, 1 to 99
//
// A compressed chunk is an envelope of version 2 around all of that, so that the inner checksum
// covers the codec as well:
//
//   u32 size of the chunk | zstd frame
//
// The same chunk in brief, in an envelope of its own kind: what tells whether a store holds just
// these records between the end of the chunk before and the last of them.
//
//   u32 number; number 0: slice meta | u8 count of spans, as above
//   u8 0 or 255, as above: behind the last chunk there is nothing up to the end of all spans
//   u8 span + 1 | slice key     of its last record; 0 and empty = it has none
//   u64 count of all records up to it | u64 their sum
//   u8 percentage, as above
enum {
    SNAPSHOT_BRIEF = 0x80,  // added to the kind
    SNAPSHOT_VERSION = 1,
    SNAPSHOT_VERSION_COMPRESSED = 2,
    SNAPSHOT_EXPANDED_SIZE_MAX = 18 << 20,  // the largest chunk that replicas send
    SNAPSHOT_CHUNK_ENDS = 0,
    SNAPSHOT_STREAM_ENDS = 255,
    SNAPSHOT_PERCENT_MAX = 99,
};

struct snapshot__span {
    uint32_t number;  // its position in the range
    enum engine_family family;
    struct bytes *start;
    struct bytes *end;
    struct bytes *own_end;  // where a receiver stops comparing its own records
};

struct snapshot__spans {
    struct snapshot__span items[SNAPSHOT_SPANS_MAX];
    uint32_t count;
};

void snapshot__spans_init(struct snapshot__spans *self, const struct snapshot_range *range);
void snapshot__spans_deinit(struct snapshot__spans *self);
// One more record into the sum of those before it.
uint64_t snapshot__sum(uint64_t before, uint32_t span, struct slice key, struct slice value);

// Replaces a chunk with its compressed form, unless that is larger.
void snapshot__compress(struct buf *chunk, uint8_t kind);
// Fills an empty buffer with the chunk in the payload of a compressed one.
NODISCARD enum status snapshot__expand(struct slice payload, struct buf *out);

// --- Keys of a stage (snapshot_stage.c)
//
//   prefix | 1 | u8 span | u8 family | key  ->  end of the range to remove; empty: the key alone
//   prefix | 2 | u8 span | u8 family | key  ->  value
enum snapshot__change { SNAPSHOT_REMOVAL = 1, SNAPSHOT_RECORD, SNAPSHOT_CHANGE_END };
enum { SNAPSHOT_STAGE_HEAD_SIZE = SNAPSHOT_STAGE_PREFIX_SIZE + 3 };

// Adds the removal of all changes of the kinds before `end` to a batch.
void snapshot__stage_clear(const struct snapshot_stage *self, struct engine_batch *batch,
                           enum snapshot__change end);
// Adds the removal of the staged records outside the spans, which a stream of another range left.
void snapshot__stage_clip(const struct snapshot_stage *self, struct engine_batch *batch,
                          const struct snapshot__spans *spans);
struct slice snapshot__stage_key(const struct snapshot_stage *self, enum snapshot__change change,
                                 const struct snapshot__span *span, struct slice key,
                                 struct buf *out);

// --- What a receiver holds, in order: its spans, and over them its stage (snapshot_stock.c)

struct snapshot__stock {
    // Set before the opening.
    struct engine *engine;
    struct engine_batch *batch;  // takes the changes; NULL = it only compares
    bool *cleared;               // per span: the rest was removed unread; kept from chunk to chunk
    const struct snapshot__spans *spans;
    const struct snapshot_stage *stage;  // NULL: changes go to the spans
    // Read-only: the record at which it stands.
    uint32_t span;
    struct slice key;
    struct slice value;
    enum status status;
    // Private.
    struct engine_cursor *own;
    struct engine_cursor *staged;
    bool at_own;
    bool at_staged;
    struct buf keys[2];
    struct buf unread;  // the first key of the span that was not passed yet
    uint64_t steps;
};

// Stands at the first record after that place. From behind the last span nothing is read.
// Without a batch, too many tombstones end it with STATUS_NOT_CACHED.
void snapshot__stock_open(struct snapshot__stock *self, uint32_t span, struct slice from);
void snapshot__stock_close(struct snapshot__stock *self);
bool snapshot__stock_has(const struct snapshot__stock *self);
void snapshot__stock_next(struct snapshot__stock *self);
// Compares its record with a place, as slice_compare.
int snapshot__stock_compare(const struct snapshot__stock *self, uint32_t span, struct slice key);
// Removes the records up to a place, and stands there.
void snapshot__stock_remove_before(struct snapshot__stock *self, uint32_t span, struct slice key);
// Makes this the next record, writes it unless it is there, and stands behind it.
void snapshot__stock_take(struct snapshot__stock *self, uint32_t span, struct slice key,
                          struct slice value);
