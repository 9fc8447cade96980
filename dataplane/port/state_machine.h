// SPDX-License-Identifier: Apache-2.0
// state_machine.h - the port to which a replica feeds its committed entries.
// Invariants: entries of one shard arrive in index order, each once per boot after applied();
//             applying is deterministic.
// Ownership:  entries are borrowed for the call; the result view is valid until the next call into
//             the state machine.
// Thread:     the shard loop.
// See:        dataplane/port/README.md; txn/apply and controlplane/catalog implement it
#pragma once

#include "dataplane/port/log_entry.h"
#include "dataplane/shard/shard_range.h"

struct apply_result {
    enum status status;    // outcome of the command, the same on every replica
    struct slice payload;  // encoded result for the proposer; may be empty
    uint64_t merged_size;  // of the values that it computed, which can far exceed the entry
};

// A consistent view of one shard, being read out chunk by chunk for a snapshot.
struct state_export;

// What a store holds in the place of a chunk that it is told of in brief.
enum state_brief {
    STATE_SAME,     // just this: the chunk counts as taken in
    STATE_DIFFERS,  // something else: the chunk is wanted
    STATE_ABSENT    // nothing there, nor behind it: this chunk and all later ones are wanted
};

// A consistent view of one shard, being digested slice by slice.
struct state_digest;

// The parts of a data shard's state, in the order of digest messages.
enum state_span {
    STATE_SPAN_OUTCOMES,
    STATE_SPAN_TRANSACTIONS,
    STATE_SPAN_ROWS,
    STATE_SPAN_OUTBOX,
    STATE_SPAN_JOURNAL,
    STATE_SPAN_METADATA,
    STATE_SPAN_COUNT
};

// A digest of each span, to explain a mismatch. They are unknown if that of the metadata is zero.
struct state_span_digests {
    uint64_t of[STATE_SPAN_COUNT];
};

struct state_digest_slice {
    uint64_t size;    // what was walked, see digest_next
    bool last;        // nothing follows
    uint64_t digest;  // of the whole view, with the last slice
    struct state_span_digests spans;
};

// A SPLIT as one replica applies it.
struct state_split {
    const struct log_entry *entry;
    const struct shard_split *split;
    uint64_t index;     // at which the state of the right half stands
    struct slice base;  // of the right half, as for ingest_end; empty = it does not live here
    bool donates;       // the entry is in no log: locks are aborted, and the left half is dropped
};

struct state_machine {
    void *ctx;
    // Largest index whose effects the store holds now (after a restart: what the last flush kept).
    // 0 = none.
    uint64_t (*applied)(void *ctx, struct shard_id shard);
    // Reports entries that go to the log, and again those that wait behind a deferred one. Changes
    // no state. May be NULL.
    void (*foresee)(void *ctx, struct shard_id shard, const struct log_entry *entries,
                    uint32_t count);
    // Applies one entry of any kind (EMPTY too: it moves the applied index). Effects may be
    // buffered until end().
    void (*apply)(void *ctx, struct shard_id shard, const struct log_entry *entry,
                  struct apply_result *out);
    // Returns whether a job still reads for an entry to which apply() answered STATUS_NOT_CACHED.
    // Such an entry has had no effect, and must be applied again. NULL = entries never wait.
    bool (*waits)(void *ctx, struct shard_id shard);
    // Makes everything applied in this turn visible to reads. Results are told to clients only
    // after end().
    void (*end)(void *ctx);
    // Smallest timestamp at which something may still commit although its entry was applied
    // (a prepared transaction); HLC_MAX when there is none. NULL = there never is.
    struct hlc_ts (*unresolved)(void *ctx, struct shard_id shard);
    // A replica was closed for good: drop its data.
    void (*remove)(void *ctx, struct shard_id shard);

    // --- Snapshots ---
    // A view of the shard as of applied(), called between turns (after end()). Later applies do not
    // show in it. Never NULL.
    struct state_export *(*export_open)(void *ctx, struct shard_id shard);
    // Appends the next chunk, of about size_max bytes, to the buffer;
    // *out_last tells that nothing follows. STATUS_CORRUPT, STATUS_IO: give the snapshot up.
    // STATUS_NOT_CACHED: the chunk is being read off the loop; ask again.
    enum status (*export_next)(void *ctx, struct state_export *state, uint32_t size_max,
                               struct buf *out, bool *out_last);
    // Appends what tells whether a store holds the chunk that export_next gave last. NULL: the
    // machine does not know briefs; then it has no ingest_brief either.
    enum status (*export_brief)(void *ctx, const struct state_export *state, struct buf *out);
    // Has the chunks that were not read yet compressed. May be NULL, and may be called again.
    void (*export_compress)(void *ctx, struct state_export *state);
    void (*export_close)(void *ctx, struct state_export *state);
    // Marks the shard hollow: until ingest_end, and after any crash before it is durable, hollow()
    // says so and applied() is 0. What the shard held is no state any more, but may stay as
    // material that chunks are compared with; ingest_end leaves nothing of it that no chunk had.
    // Callable again midway.
    void (*ingest_begin)(void *ctx, struct shard_id shard);
    // False while the store makes writers wait, or is about to: chunks are better taken in later,
    // for the loop would stand still. NULL = it never does.
    bool (*ingest_ready)(void *ctx);
    // One chunk, in order. STATUS_CORRUPT for bytes that are no chunk of this kind of shard: then
    // ingest_begin again, or leave it hollow. STATUS_NOT_CACHED: a job is comparing it with the
    // store; repeat the same call later.
    enum status (*ingest)(void *ctx, struct shard_id shard, struct slice chunk);
    // Announces the chunks that ingest will get next, in order, so that one job compares several.
    // Takes a reference, or returns false if enough are waiting. May be NULL.
    bool (*ingest_ahead)(void *ctx, struct shard_id shard, struct bytes *chunk);
    // The next chunk in brief, in its place. Errors as ingest.
    enum status (*ingest_brief)(void *ctx, struct shard_id shard, struct slice brief,
                                enum state_brief *out);
    // The shard is whole as of index: applied index, base (opaque, kept until the next ingest) and
    // the end of hollowness in one batch. Durable after the next finished flush only.
    void (*ingest_end)(void *ctx, struct shard_id shard, uint64_t index, struct slice base);
    // The base given to the latest ingest_end; empty when there was none.
    void (*base)(void *ctx, struct shard_id shard, struct buf *out);
    bool (*hollow)(void *ctx, struct shard_id shard);

    // --- A snapshot beside the state. All NULL: the machine has no stage. ---
    // Begins as ingest_begin, but the state stays whole and chunks go to a stage. They count only
    // if nothing is applied until stage_seal. False: the state holds nothing, or cannot be read.
    // `range` is that of a snapshot of another epoch, or NULL. With one, the shard may be hollow.
    bool (*stage_begin)(void *ctx, struct shard_id shard, const struct shard_range *range);
    // Ends as ingest_end, but the shard is hollow until the stage is moved. The same batch changes
    // the range, as rerange does. False, and nothing changes, when a chunk is missing.
    bool (*stage_seal)(void *ctx, struct shard_id shard, const struct shard_range *range,
                       uint64_t index, struct slice base);
    // Moves about size_max bytes of a sealed stage into place, also after a restart; with the last
    // ones the shard is whole. STATUS_NOT_FOUND: none is sealed. Other errors as ingest.
    enum status (*stage_move)(void *ctx, struct shard_id shard, uint32_t size_max);
    // Drops the stage of a whole shard, if it has one.
    void (*stage_drop)(void *ctx, struct shard_id shard);

    // --- Ranges. All NULL: the machine's shards do not split. ---
    // Returns the keys that the store holds for the shard. The views live until the next call.
    struct shard_range (*range)(void *ctx, struct shard_id shard);
    // Applies a SPLIT in the place of apply. Status OK: the shard ends at the key, and the right
    // half is whole here or its keys are erased. Any other status: the entry changed nothing.
    void (*split)(void *ctx, struct shard_id shard, const struct state_split *order,
                  struct apply_result *out);
    // Returns whether no other shard of the store holds a key of the range, apart from shards
    // that the range has absorbed.
    bool (*is_free)(void *ctx, struct shard_id shard, const struct shard_range *range);
    // Makes the shard hollow and gives it a free range, for a snapshot of another epoch. Shards
    // that the range has absorbed lose their state, and must be closed.
    void (*rerange)(void *ctx, struct shard_id shard, const struct shard_range *range);
    // Makes the shard hollow, and keeps its rows in a remnant that belongs to no replica.
    void (*set_aside)(void *ctx, struct shard_id shard);
    // Opaque proofs of committed splits, kept until the shard is removed. They may differ between
    // replicas, and are in no digest or export. Empty if there are none, or they cannot be read.
    void (*proofs)(void *ctx, struct shard_id shard, struct buf *out);
    void (*set_proofs)(void *ctx, struct shard_id shard, struct slice proofs);
    // Returns whether the shard has applied a CEDE, and so serves nothing.
    bool (*ceded)(void *ctx, struct shard_id shard);
    // Reads what absorb() needs, and returns true while a job does that. May be NULL.
    bool (*absorb_waits)(void *ctx, struct shard_id shard, struct shard_id right);
    // Applies an ABSORB of the shard's epoch in the place of apply. `right` is the ceded neighbor
    // in this store. It is hollow afterward, and holds no keys.
    void (*absorb)(void *ctx, struct shard_id shard, const struct log_entry *entry,
                   struct shard_id right);

    // --- Digests: equal on replicas that applied the same ---
    // A view of the shard as of applied(), called right after end(). Later applies do not show in
    // it. At most one a shard at a time; it pins what the store would drop. To be closed before
    // ingest_begin and remove of the shard. NULL when the shard is hollow.
    struct state_digest *(*digest_open)(void *ctx, struct shard_id shard);
    // Goes on for about size_max bytes of keys and values, where a record counts for more than its
    // bytes and no slice is empty. STATUS_CORRUPT, STATUS_IO; STATUS_FAILED_PRECONDITION when the
    // shard became another than the view shows. After an error, or the last slice: close.
    // STATUS_NOT_CACHED is no error: the slice is being walked off the loop; ask again.
    enum status (*digest_next)(void *ctx, struct state_digest *state, uint32_t size_max,
                               struct state_digest_slice *out);
    void (*digest_close)(void *ctx, struct state_digest *state);
};
