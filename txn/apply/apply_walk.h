// SPDX-License-Identifier: Apache-2.0
// apply_walk.h - the reads of an entry whose cost depends on what the store holds.
// Invariants: a walk uses only its arguments, so it gives the same result on any thread.
// Ownership:  a query borrows its keys; a result owns its rows.
// Thread:     any, one at a time.
// See:        docs/internals/protocols/reads.md
#pragma once

#include "dataplane/codec/codec.h"
#include "storage/mvcc/mvcc.h"

enum apply_walk_kind {
    APPLY_WALK_VERSION,  // ts: of the newest version of `start` at or below the timestamp
    APPLY_WALK_CHANGE,   // ts: of the first version in the range above the timestamp
    APPLY_WALK_KEYS,     // rows: the live keys of the range, up to COMMAND_OPS_MAX + 1
    APPLY_WALK_NEWER,    // rows: the versions of `start` above the timestamp, newest first
    APPLY_WALK_JOURNAL,  // rows: key and value of the first later journal entry for record `start`
    APPLY_WALK_META,     // rows: the metadata of the version that VERSION finds, if it is live
};

struct apply_query {
    enum apply_walk_kind kind;
    struct slice start;
    struct slice end;
    struct hlc_ts ts;
};

struct apply_walk {
    struct shard_id shard;
    struct apply_query query;
    // The result:
    uint32_t count;  // of what was found
    struct hlc_ts ts;
    struct hlc_ts soonest;  // CHANGE: as in mvcc_above
    struct buf rows;
};

// Replaces the result. `reader` reads `store`. STATUS_NOT_CACHED if their limit is reached.
NODISCARD enum status apply_walk_run(struct apply_walk *self, struct engine *store,
                                     struct mvcc_reader *reader);
// Decodes a row of APPLY_WALK_NEWER.
struct mvcc_version apply_walk_next_version(struct codec_reader *rows);
