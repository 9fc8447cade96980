// SPDX-License-Identifier: Apache-2.0
// mvcc_gc.h - which versions are live at a GC threshold, and which a compaction may drop.
// Invariants: of a key, all versions above gc count, and the newest at or below it unless that is a
//             delete or has expired at gc. A version that is garbage at one threshold is garbage at
//             every later one. A retained delete counts like a value.
// Ownership:  the caller owns the structs and the cursor.
// Thread:     each struct is confined to one.
// See:        docs/internals/protocols/retention.md; tests/unit/storage/mvcc/mvcc_gc_test.c
#pragma once

#include "storage/mvcc/mvcc.h"

// Makes a delete that does not count look as if the key had never been written.
static inline void mvcc_forget_delete(struct mvcc_version *version, struct hlc_ts gc) {
    if (version->kind == MVCC_DELETE && !version->retained && !hlc_before(gc, version->ts)) {
        *version = (struct mvcc_version){.kind = MVCC_DELETE};
    }
}

// Follows a walk over stored versions in their order. All zero but for `gc` at the start.
struct mvcc_sieve {
    struct hlc_ts gc;
    // Private: the first version at or below gc of the latest key that had one.
    size_t size;
    uint8_t first[MVCC_KEY_SIZE_MAX];
};
// Returns whether the version is live. One version may be asked about several times in a row. Bytes
// that are no version count.
bool mvcc_sieve_counts(struct mvcc_sieve *self, struct slice key, struct slice value);

// Follows a compaction, which sees only some files, and versions that the store has removed. So
// each drop is confirmed in `view`, a point cursor of the store.
struct mvcc_dropper {
    struct mvcc_sieve sieve;  // its gc may change between two keys
    struct engine_cursor *view;
    struct hlc_ts now;  // of the shard; only a mutant uses it
    // Private: what the view shows of the key of sieve.first.
    bool looked;
    struct hlc_ts newest;  // at or below gc; zero = none
    bool only_delete;      // that is a delete, and nothing lies below it
};
bool mvcc_dropper_drops(struct mvcc_dropper *self, struct slice key, struct slice value);
