// SPDX-License-Identifier: Apache-2.0
// command_follower.h - the records of a keyspace's backups, ledgers and feeds, and the history that
// a shard holds for them.
// Invariants: only a keyspace's first shard has records. There are none below
//             CLUSTER_VERSION_FOLLOWERS.
// Ownership:  a follower is a view. A list owns the bytes of its followers.
// Thread:     pure.
// See:        docs/internals/protocols/followers.md; tests/unit/txn/apply/apply_follower_test.c
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/codec/codec.h"
#include "dataplane/hlc/hlc.h"

enum {
    COMMAND_FOLLOWERS_MAX = 1024,
    COMMAND_FOLLOWER_OWNER_SIZE_MAX = 95,
    COMMAND_FOLLOWER_STATE_SIZE_MAX = 256,
    COMMAND_FOLLOWER_RANGES_SIZE_MAX = 256 << 10,  // of all followers of a keyspace
};

struct command_follower {
    uint64_t id;
    struct hlc_ts at;     // its position; zero = it needs all history that is left
    struct hlc_ts until;  // when the record expires
    uint64_t fence;
    uint64_t process;  // the only one that may save; 0 = any
    struct hlc_ts leased_until;
    struct hlc_ts started;  // when it was created, or last started over from position zero
    bool effects;           // it also needs the journal
    struct slice owner;
    struct slice start;  // user keys
    struct slice end;
    struct slice state;
};
void command_follower_encode(struct codec_writer *w, const struct command_follower *self);
void command_follower_decode(struct codec_reader *r, struct command_follower *out);

struct command_followers {
    uint32_t count;
    struct command_followers_item {
        struct command_follower follower;
        struct bytes *encoded;
    } * items;  // in the order of their IDs
};
// Returns NULL for an unknown ID.
const struct command_followers_item *command_followers_find(const struct command_followers *self,
                                                            uint64_t id);
// Adds or replaces a follower. It may point into the record that it replaces.
const struct command_followers_item *command_followers_put(struct command_followers *self,
                                                           const struct command_follower *follower);
void command_followers_remove(struct command_followers *self, uint32_t position);
void command_followers_encode(struct codec_writer *w, const struct command_followers *self);
// Adds to the list. The caller ends it, also after an error of the reader.
void command_followers_decode(struct codec_reader *r, struct command_followers *out);
void command_followers_deinit(struct command_followers *self);

// Reveals a shard that was reset to an older copy than the first shard's. A check visits every
// shard, and is named by a timestamp of the first.
struct command_checks {
    struct hlc_ts seen;       // the latest check that has reached this shard
    struct hlc_ts completed;  // first shard: the latest that has reached all
    struct hlc_ts missed;     // the latest completed one that this shard lacked; first shard: any
};

// Returns whether a shard may have lost changes that the follower has read.
static inline bool command_follower_is_undone(const struct command_follower *self,
                                              const struct command_checks *checks) {
    return !hlc_before(checks->missed, self->started);
}

// What a shard keeps for all followers together. All zero, it keeps nothing.
struct command_hold {
    struct hlc_ts as_of;    // the first shard's timestamp of the latest claim that it reflects
    struct hlc_ts at;       // versions from here on; HLC_MAX = none
    struct hlc_ts journal;  // the journal after this; HLC_MAX = none
    bool is_exact;          // this is the first shard, which derives it from the records
};
void command_hold_encode(struct codec_writer *w, const struct command_hold *self);
void command_hold_decode(struct codec_reader *r, struct command_hold *out);

// These return HLC_MAX if nothing is held.
static inline struct hlc_ts command_hold_at(const struct command_hold *self) {
    return self->as_of.v != 0 ? self->at : HLC_MAX;
}

static inline struct hlc_ts command_hold_journal(const struct command_hold *self) {
    return self->as_of.v != 0 ? self->journal : HLC_MAX;
}

static inline bool command_hold_is_active(const struct command_hold *self) {
    return hlc_before(command_hold_at(self), HLC_MAX);
}

// Returns what one follower needs, whose claim has the timestamp `as_of`.
static inline struct command_hold command_hold_for(const struct command_follower *follower,
                                                   struct hlc_ts as_of) {
    return (struct command_hold){as_of, follower->at,
                                 .journal = follower->effects ? follower->at : HLC_MAX};
}
