// SPDX-License-Identifier: Apache-2.0
// changes_internal.h - shards that are watched, and their readers.
// Invariants: a shard's notes have every version above its floor.
// Ownership:  the table owns its shards, and a shard its readers and cache entries.
// Thread:     the shard loop.
// See:        txn/changes/README.md
#pragma once

#include "dataplane/base/tables.h"
#include "txn/changes/changes.h"
#include "txn/changes/changes_index.h"

// How long notes and expiry indexes outlive their last request: a minute, with a margin.
#define CHANGES_KEPT_NS UINT64_C(90000000000)

struct changes_shard {
    struct changes *changes;
    struct shard_id id;
    struct changes_set notes;
    struct hlc_ts floor;
    struct hlc_ts first_floor;
    struct hlc_ts closed;
    bool urgent;             // a reader waits for `closed` to move
    bool awaited;            // some reader waits
    bool on_demand;          // a reader has asked for that
    struct hlc_ts demanded;  // the highest need of such readers
    struct changes_reader *readers;
    struct changes_entry *entries;
    uint64_t asked_ns;
    struct timer timer;
    struct timer next_turn;  // wakes the readers that have yielded
    UT_hash_handle hh;
};

// A reader's reference to a cached index.
struct changes_handle {
    struct changes_entry *entry;
    uint32_t misses;  // consecutive scans that did not reach the reader's position
    bool waiting;     // the index was still loading when last acquired
    bool prefetched;  // its successor has been requested
};

// A gateway's feed, as this replica knows it.
struct changes_reader {
    uint64_t name[2];  // gateway and feed
    struct changes_shard *shard;
    struct bytes *asked;
    struct command_watch
        request;                // of `asked`; its place moves over what other ranges have changed
    struct hlc_ts asked_after;  // where that place began
    uint64_t asked_ns;
    bool waits;
    bool has_yielded;     // it gets no further page in this turn
    bool scanning;        // the last page said that it waits for a scan
    struct hlc_ts floor;  // of a restored keyspace, if it watches that from the beginning
    struct changes_handle handles[CHANGES_KIND_COUNT];
    UT_hash_handle hh;
};

struct changes {
    struct changes_config config;
    struct changes_shard *shards;
    size_t notes_size;
    size_t index_size;
    uint32_t entry_count;
    struct changes_entry *scans;  // a round-robin queue
    struct timer scan_timer;
    struct buf rows;
    struct buf message;
};

// Returns the size allowed to one of `count` sets: what the others leave, or an equal share.
static inline size_t changes__share(const struct changes *self, size_t others, uint32_t count) {
    const size_t all = self->config.limits.size_max;
    return others + all / count < all ? all - others : all / count;
}

// changes_reader.c
void changes__send(struct changes *self, struct node_id to, const struct command_changes *page);
// Answers a reader that waits, if there is news for it or it is due.
void changes__serve(struct changes_reader *reader, enum command_changes_state state, bool due);
void changes__release_indexes(struct changes_reader *reader);

// changes_cache.c
// Returns an index for the query, which may still be loading. The shard's timer fires when it ends.
const struct changes_index *changes__cache_acquire(struct changes_shard *shard,
                                                   struct changes_handle *handle,
                                                   const struct changes_query *query);
void changes__cache_release(struct changes_handle *handle);
void changes__cache_add_expiry(struct changes_shard *shard, struct command_place place);
// Frees unused indexes, and expiry times long before the slowest reader's position.
void changes__cache_evict(struct changes_shard *shard, struct hlc_ts slowest);
// These two need a shard without readers.
void changes__cache_split(struct changes_shard *left, struct slice key,
                          struct changes_shard *right);
void changes__cache_clear(struct changes_shard *shard);
// The callback of scan_timer.
void changes__cache_scan(void *changes);
