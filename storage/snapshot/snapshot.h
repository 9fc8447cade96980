// SPDX-License-Identifier: Apache-2.0
// snapshot.h - stretches of a store as a stream of chunks, and back: what state machines build
//              their export and ingest from.
// Invariants: all chunks of an export show the store at one moment; a chunk changes nothing unless
//             the whole of it is sound and is the next one; nothing is ever written outside the
//             receiver's own spans and stage; a stream counts as complete only when every record of
//             it was taken or found, in order, and of one export, and the spans hold nothing else.
// Ownership:  exports and ingests borrow the engine; spans and meta are copied.
// Thread:     an export or ingest is used by one thread at a time, except for
//             snapshot_ingest_write; only the shard loop writes.
// See:        storage/snapshot/README.md; tests/unit/storage/snapshot/snapshot_test.c
#pragma once

#include "dataplane/port/state_machine.h"
#include "storage/engine/engine.h"

enum {
    SNAPSHOT_SPANS_MAX = 8,
    SNAPSHOT_META_SIZE_MAX = 1 << 20,  // below cluster version 14, peers take 16384
    SNAPSHOT_STAGE_PREFIX_SIZE = 9,
    SNAPSHOT_KEY_SIZE_MAX = 64 << 10,
};

// [start, end) of one family, both non-empty, start < end.
struct snapshot_span {
    enum engine_family family;
    struct slice start;
    struct slice end;
};

// What is read or written. Both sides must list the same kinds of spans in the same order; a
// receiver's may be narrower, then what lies outside is refused. A sender may leave out the last
// spans, from that of effects on: they are empty then.
struct snapshot_range {
    struct engine *engine;
    uint8_t kind;  // of the state machine: its chunks are taken by no other
    const struct snapshot_span *spans;
    uint32_t span_count;  // up to SNAPSHOT_SPANS_MAX
};

// --- Out ---

// A view of the spans as they are now. meta goes with the first chunk, up to SNAPSHOT_META_SIZE_MAX
// bytes that the caller understands.
struct state_export *snapshot_export_open(const struct snapshot_range *range, struct slice meta);
// The same, but span i is read through cursors[i] where that is not NULL. The export owns those.
struct state_export *snapshot_export_open_with(const struct snapshot_range *range,
                                               struct slice meta,
                                               struct engine_cursor *const *cursors);
// Before the first chunk: leaves out the versions that do not count under that frontier. They fill
// a chunk as if they were in it, so a chunk may have no record.
void snapshot_export_set_gc(struct state_export *self, struct hlc_ts gc);
// Likewise leaves out records without a value, which a cursor shows in place of a long gap.
void snapshot_export_skip_empty(struct state_export *self);
// Compresses the chunks from the next one on. Receivers need cluster version 14.
void snapshot_export_compress(struct state_export *self);
// As state_machine.export_next. STATUS_RESOURCE_EXHAUSTED when the buffer may not grow as needed:
// the same chunk may be asked for again. After an error of the store, or the last chunk, close.
NODISCARD enum status snapshot_export_next(struct state_export *self, uint32_t size_max,
                                           struct buf *out, bool *out_last);
// As state_machine.export_brief.
NODISCARD enum status snapshot_export_brief(const struct state_export *self, struct buf *out);
void snapshot_export_close(struct state_export *self);

// --- Stages ---

// A place beside the spans for what a stream changes: the keys of ENGINE_LOCAL under a prefix.
struct snapshot_stage {
    struct engine *engine;
    uint8_t prefix[SNAPSHOT_STAGE_PREFIX_SIZE];
    // What a move reads; NULL = the engine. After STATUS_NOT_CACHED from it, the move can continue.
    struct engine *reader;
};

bool snapshot_stage_is_empty(const struct snapshot_stage *self);
// Adds the removal of all that the stage holds to a batch.
void snapshot_stage_clear(const struct snapshot_stage *self, struct engine_batch *batch);
// Writes about size_max bytes of a complete stage to the spans, in one batch. *io_next says where
// to go on: NULL before the first slice and after the last, else the caller's to unref. The stage
// stays as it is, so a move may begin again at any time. Errors are those of the store.
NODISCARD enum status snapshot_stage_move(const struct snapshot_stage *self, uint32_t size_max,
                                          struct bytes **io_next);
// Tells whether any span holds a record.
bool snapshot_range_has_records(const struct snapshot_range *range);

// --- In ---

struct snapshot_ingest;

// What the state machine makes of one record before it is written: STATUS_CORRUPT for one that it
// could not have written itself. span is the place in the range.
typedef enum status (*snapshot_check_fn)(void *ctx, uint32_t span, struct slice key,
                                         struct slice value);

// Expects the first chunk. What the spans hold is material: a chunk replaces what lies between the
// one before it and its last record, and writes only what differs; the last one ends with the end
// of all spans. So a stream that was broken off, of whatever moment and sender, is no loss, and
// what is left of it cannot show in the end.
struct snapshot_ingest *snapshot_ingest_create(const struct snapshot_range *range,
                                               snapshot_check_fn check, void *ctx);
void snapshot_ingest_destroy(struct snapshot_ingest *self);
// Shows `seen` every record of the snapshot, including those that a brief confirms. It may also get
// local records that the snapshot replaces. Its context is that of the check.
typedef void (*snapshot_seen_fn)(void *ctx, uint32_t span, struct slice key, struct slice value);
void snapshot_ingest_observe(struct snapshot_ingest *self, snapshot_seen_fn seen);
// Before the first chunk: the caller has emptied the spans, and nothing that was there is read, not
// even to find it gone. What lay there may be unreadable.
void snapshot_ingest_on_empty(struct snapshot_ingest *self);
// Before the first chunk: has all changes written to the stage. What an earlier stream left there
// is material as well. The spans must stay as they are until the stage is moved.
NODISCARD enum status snapshot_ingest_on_stage(struct snapshot_ingest *self,
                                               const struct snapshot_stage *stage);
// Before the first chunk, with a stage: the records of the span from `key` on belong to someone
// else, and are not compared. The caller removes them before the stage is moved.
void snapshot_ingest_ignore_from(struct snapshot_ingest *self, uint32_t span, struct slice key);
// Takes the next chunk: writes its records in one batch, without sync. STATUS_CORRUPT: nothing of
// the chunk was written, and this ingest takes no other. STATUS_NOT_SUPPORTED: of a newer format;
// STATUS_NO_SPACE, STATUS_IO from the store: likewise.
NODISCARD enum status snapshot_ingest_chunk(struct snapshot_ingest *self, struct slice chunk);
// Its two steps. The first only reads the store, and fills an empty batch. If it succeeds, the
// second writes that batch: in order, and perhaps while another thread compares later chunks.
NODISCARD enum status snapshot_ingest_compare(struct snapshot_ingest *self, struct slice chunk,
                                              struct engine_batch *batch);
NODISCARD enum status snapshot_ingest_write(struct snapshot_ingest *self,
                                            struct engine_batch *batch);
// The next chunk in brief, as state_machine.ingest_brief.
NODISCARD enum status snapshot_ingest_brief(struct snapshot_ingest *self, struct slice brief,
                                            enum state_brief *out);
// True after the last chunk, when all was sound.
bool snapshot_ingest_is_complete(const struct snapshot_ingest *self);
// The sender's, from the first chunk on; empty before. Known to check() too.
struct slice snapshot_ingest_meta(const struct snapshot_ingest *self);
