// SPDX-License-Identifier: Apache-2.0
// changes_index.h - a key range's writes or expiry times in timestamp order, loaded by a scan.
// Invariants: a loaded index has every position of its kind in (from, to]. It may also have expiry
//             times that a later write has canceled.
// Ownership:  owns its bounds and positions; holds no cursor between steps.
// Thread:     the shard loop.
// See:        txn/changes/README.md; docs/internals/protocols/watch.md;
//             tests/unit/txn/changes/changes_index_test.c
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/hlc/hlc.h"
#include "storage/engine/engine.h"
#include "txn/command/command_watch.h"

// --- Position sets ---
// An ordered set of change positions.
// Invariants: positions ascend within and across chunks, and no chunk is empty.
// Ownership:  copies its keys. Any update invalidates iterators.

// Initialize with only `total` set.
struct changes_set {
    size_t *total;  // the combined size of all sets that share a memory budget
    size_t size;
    uint32_t count;
    // Private.
    struct changes_chunk **chunks;
    uint32_t chunk_count;
    uint32_t chunk_capacity;
};

// A zeroed iterator is at its end.
struct changes_iterator {
    const struct changes_set *set;
    uint32_t chunk;
    uint32_t index;
};

// Returns one block with the position and its key, for mem_free.
struct command_place *changes_place_copy(struct command_place place);

void changes_set_clear(struct changes_set *self);
// Ignores a duplicate.
void changes_set_add(struct changes_set *self, struct command_place place);
// Moves the positions with keys at or after `key` to an empty set, or drops them if it is NULL.
void changes_set_split(struct changes_set *self, struct slice key, struct changes_set *right);

// These need a nonempty set. The middle is approximate.
struct command_place changes_set_first(const struct changes_set *self);
struct command_place changes_set_middle(const struct changes_set *self);
struct command_place changes_set_last(const struct changes_set *self);
void changes_set_drop_first(struct changes_set *self);
void changes_set_drop_last(struct changes_set *self);

struct changes_iterator changes_set_after(const struct changes_set *self,
                                          struct command_place place);
// Returns NULL at the end.
const struct command_place *changes_iterator_get(const struct changes_iterator *self);
void changes_iterator_next(struct changes_iterator *self);

// --- Zone maps ---
// A zone map: the timestamps in each step of a scan, so that later scans of the same range can skip
// steps.
// Invariants: the zones are adjacent and in key order. Every version up to `until` lies within the
//             timestamps of its zone.
// Ownership:  owns its bytes, and counts them in `*total`.

struct changes_zone {
    struct hlc_ts earliest;  // both inclusive
    struct hlc_ts latest;
};

struct changes_zones {
    struct hlc_ts until;  // a closed timestamp; zero = there is no map
    bool is_complete;
    struct buf encoded;
    size_t offset;  // of the zone that the current scan has reached
    size_t *total;
};

// --- The index ---

enum changes_kind { CHANGES_WRITES, CHANGES_EXPIRIES, CHANGES_KIND_COUNT };
enum changes_index_state { CHANGES_QUEUED, CHANGES_SCANNING, CHANGES_LOADED, CHANGES_FAILED };

// What a reader needs: the positions after one, in [start, end).
struct changes_query {
    enum changes_kind kind;
    struct slice start;
    struct slice end;
    struct command_place after;
};

struct changes_index {
    enum changes_kind kind;
    enum changes_index_state state;
    struct bytes *start;
    struct bytes *end;
    struct command_place *from;
    struct command_place *to;
    struct command_place *wanted;  // the earliest position that a reader has asked for
    struct changes_set positions;
    struct changes_zones zones;  // only of writes
    struct bytes *resume;        // the encoded key at which the scan continues
};

// The window starts a little before the query, for readers with a slightly older checkpoint.
void changes_index_init(struct changes_index *self, const struct changes_query *query,
                        struct hlc_ts to, size_t *total_size);
void changes_index_deinit(struct changes_index *self);
// Marks a queued index as loaded, because nothing of its kind lies above `last`.
void changes_index_skip_scan(struct changes_index *self, struct hlc_ts last);
// Extends the window of a queued index to another reader.
void changes_index_widen(struct changes_index *self, struct command_place after, struct hlc_ts to);
// Lets a queued index take the zone map of a loaded one, if that fits its range and window.
void changes_index_inherit(struct changes_index *self, struct changes_index *previous);
// Protects the positions after this one from being evicted first.
void changes_index_want(struct changes_index *self, struct command_place after);
bool changes_index_covers(const struct changes_index *self, const struct changes_query *query);
// Returns false for a position outside the range or the window.
bool changes_index_add(struct changes_index *self, struct command_place place);
// Evicts positions and narrows the window. One wanted position always stays.
void changes_index_shrink(struct changes_index *self, size_t size_max);
// Evicts the positions up to a timestamp.
void changes_index_trim(struct changes_index *self, struct hlc_ts up_to);
// Cuts a loaded index at a key inside its range, and initializes `right` with the rest.
void changes_index_split(struct changes_index *self, struct slice key, struct changes_index *right);
// Scans up to `count` versions, and returns how many it visited.
uint32_t changes_index_scan(struct changes_index *self, struct engine *engine, uint32_t count);
