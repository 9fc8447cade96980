// SPDX-License-Identifier: Apache-2.0
// changes_internal.h - shards that are watched, and their readers.
// Invariants: a shard's notes have every version above its floor; a reader is in line for the walk
//             exactly while it wants one that has not ended.
// Ownership:  the table owns its shards, and a shard its readers.
// Thread:     the shard loop.
// See:        txn/changes/README.md
#pragma once

#include "dataplane/base/tables.h"
#include "txn/changes/changes.h"
#include "txn/changes/changes_walk.h"

struct changes_shard {
    struct changes *changes;
    struct shard_id id;
    struct changes_list notes;
    struct hlc_ts floor;
    struct hlc_ts first_floor;
    struct hlc_ts closed;  // the notes are sorted up to here
    bool urgent;           // a reader waits for `closed` to move
    bool awaited;          // some reader waits
    struct changes_reader *readers;
    uint64_t asked_ns;
    struct timer timer;
    UT_hash_handle hh;
};

// A gateway's feed, as this replica knows it.
struct changes_reader {
    uint64_t name[2];  // gateway and feed
    struct changes_shard *shard;
    struct bytes *asked;
    struct command_watch
        request;  // of `asked`; its place moves over what other ranges have changed
    uint64_t asked_ns;
    bool waits;
    bool broken;          // its walk has failed
    struct hlc_ts floor;  // of a restored keyspace, if it watches that from the beginning
    struct changes_walk *walk;
    struct changes_reader *prev, *next;  // in line for the walk; prev NULL = not in line
    UT_hash_handle hh;
};

struct changes {
    struct changes_config config;
    struct changes_shard *shards;
    struct changes_reader *walkers;  // the first one's walk runs
    size_t found_size;
    struct timer walk_timer;
    struct buf rows;
    struct buf message;
};

// changes_reader.c
void changes__send(struct changes *self, struct node_id to, const struct command_changes *page);
// Answers a reader that waits, if there is news for it or it is due.
void changes__serve(struct changes_reader *reader, enum command_changes_state state, bool due);
void changes__drop_walk(struct changes_reader *reader);
void changes__walk(void *changes);
